/// The event of a statement that the state operator evaluates: values by number, under names that no statement can spell.
package final class OperatorEvent: EventColumns {
    private let columns: [Column]
    package var values: [Value]
    /// The format of the payloads among the values.
    package var declaration: PayloadDeclaration?
    private let payloadColumns: Set<Int>

    /// - Parameter payloadColumns: the numbers of the values that are payloads, or lists of them.
    package init(count: Int, payloadColumns: Set<Int>) {
        self.payloadColumns = payloadColumns
        columns = (0..<count).map { Column(Self.name($0)) }
        values = [Value](repeating: .undefined, count: count)
    }

    static func column(_ number: Int, steps: [Reference.Step] = [], at span: Range<Int>) -> Expression {
        .name(name(number), steps: steps, at: span)
    }

    private static func name(_ number: Int) -> String { "\"'\(number)" }

    package var present: [Column] { [] }

    package func value(of column: Column, in context: EvaluationContext) -> Value {
        guard let number = columns.firstIndex(of: column) else { return .undefined }
        let value = values[number]
        guard let declaration, let codec = declaration.codec else { return value }
        context.arena.typedPayload.keepsBytes = true
        if payloadColumns.contains(number) {
            context.arena.declare(stored: value, codec: codec, name: declaration.formatID)
            for element in value.elements {
                context.arena.declare(stored: element, codec: codec, name: declaration.formatID)
            }
        }
        return value
    }
}
