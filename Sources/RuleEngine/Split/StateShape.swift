/// How the values of a stateful statement's inputs are laid out, and what the operator makes of them.
enum StateShape: Sendable {
    case window(WindowShape)
    case lag(LagShape)

    /// The number of values that an input begins with and that are its key.
    var keyCount: Int {
        switch self {
        case .window(let shape): shape.keyCount
        case .lag(let shape): shape.keyCount
        }
    }
}

/// An input has the keys, an argument for each aggregate, and with ``hasTime`` the time. The output statement reads
/// the columns of ``Property``, then the keys, then the aggregates.
struct WindowShape: Sendable {
    enum Property: Int, CaseIterable { case start, end, isPartial, count }

    static let maxHops: Int64 = 60

    /// Milliseconds, like the next.
    let length: Int64
    let hop: Int64
    let keyCount: Int
    /// Without `count(*)`, which every window has, so that adding it keeps the state.
    var aggregates: [(function: StateFunction, span: Range<Int>)] = []
    var hasTime = false
}

/// An input has the keys, the arguments of `lag`, the event's values that the output statement reads, and the row of
/// the stateless fields. The output statement reads the number of earlier inputs, and then ``columns``.
struct LagShape: Sendable {
    enum Source: Sendable, Equatable {
        case earlier(argument: Int, offset: Int)
        case captured(Int)
    }

    static let maxOffset = 16

    let keyCount: Int
    var argumentCount = 0
    var captureCount = 0
    var columns: [Source] = []

    /// How many inputs are remembered.
    var depth: Int { columns.reduce(0) { if case .earlier(_, let offset) = $1 { max($0, offset) } else { $0 } } }
}

/// The event of an output statement: values by number, under names that no statement can spell.
final class OperatorEvent: EventColumns {
    private let columns: [Column]
    var values: [Value]

    init(count: Int) {
        columns = (0..<count).map { Column(Self.name($0)) }
        values = [Value](repeating: .undefined, count: count)
    }

    static func column(_ number: Int, steps: [Reference.Step] = [], at span: Range<Int>) -> Expression {
        let reference = Reference(name: name(number), steps: steps, span: span, nameSpan: span)
        return Expression(kind: .reference(reference), span: span, form: .plain)
    }

    private static func name(_ number: Int) -> String { "\"'\(number)" }

    var present: [Column] { [] }

    func value(of column: Column, in context: EvaluationContext) -> Value {
        columns.firstIndex(of: column).map { values[$0] } ?? .undefined
    }
}
