/// A statement with a window or `lag`, as the part that is evaluated for each event and the part that makes rows of
/// the state. [ADR-0040]
struct StatementSplit {
    struct Refusal: Error {
        let problems: [Diagnostic]
    }

    let input: InputStatement
    /// Reads an ``OperatorEvent``.
    let output: Statement
    let shape: StateShape

    init(input: InputStatement, fields: [Field], condition: Expression?, shape: StateShape) {
        self.input = input
        self.shape = shape
        output = Statement(body: .select(fields), topics: [], condition: condition, span: 0..<0, hasAllNames: true)
    }

    /// Nil for a statement without state.
    /// - Parameter statement: without errors.
    init?(_ statement: Statement, time: Expression?) throws(Refusal) {
        let call = statement.expressions.lazy.compactMap { $0.first { $0.stateFunction != nil } }.first
        guard let span = statement.grouping?.span ?? call?.span else { return nil }
        guard case .select(let fields) = statement.body else {
            let problem = "FOREACH cannot be combined with windows or lag"
            throw Refusal(problems: [
                Diagnostic(.misplacedState, span, problem, hint: "republish its rows to a second rule")
            ])
        }
        let sorted = SortedFields(fields, columns: CompiledRule.columns(statement) ?? [])
        if let grouping = statement.grouping {
            self = try WindowSplitter.split(sorted, where: statement.condition, grouping, time: time)
        } else {
            self = try LagSplitter.split(sorted, where: statement.condition, partitions: statement.partitions)
        }
    }
}

/// The fields of a SELECT, told apart by whether they depend on state.
struct SortedFields {
    /// Each computed field has an alias, so that it keeps its name in either part.
    private(set) var all: [(field: Field, isStateful: Bool)] = []
    private var statefulAliases: Set<String> = []
    private let columns: Set<String>

    init(_ fields: [Field], columns: Set<String>) {
        self.columns = columns
        let aliases = Set(fields.compactMap { $0.alias?.name })
        for (index, written) in fields.enumerated() {
            guard case .expression(let value) = written.value else {
                all.append((written, false))
                continue
            }
            var field = written
            let isText = if case .literal(.string) = value.kind { true } else { false }
            if field.alias == nil, value.reference == nil, !isText {
                let name = Compiler.generatedName(index, aliases)
                field = Field(
                    value: field.value, alias: Reference(name: name, steps: [], span: field.span, nameSpan: field.span),
                    span: field.span)
            }
            let isStateful = value.first { $0.stateFunction != nil || isStatefulAlias($0) } != nil
            if isStateful, let alias = field.alias { statefulAliases.insert(alias.name) }
            all.append((field, isStateful))
        }
    }

    var stateless: [Field] { all.filter { !$0.isStateful }.map(\.field) }

    private func isStatefulAlias(_ expression: Expression) -> Bool {
        expression.reference.map { statefulAliases.contains($0.name) } ?? false
    }

    /// The part of an expression over the event that needs state. There, a column wins over an alias of its name.
    func statefulPart(of expression: Expression) -> Expression? {
        expression.first {
            $0.stateFunction != nil || isStatefulAlias($0) && !columns.contains($0.reference?.name ?? "")
        }
    }
}

extension Statement {
    fileprivate var expressions: [Expression] {
        let (fields, inCase): ([Field], Expression?) =
            switch body {
            case .select(let fields): (fields, nil)
            case .foreach(let fields, let each, let inCase): (fields + (each ?? []), inCase)
            }
        return fields.compactMap(\.expression) + [inCase, condition].compactMap { $0 }
    }
}

extension Field {
    var expression: Expression? { if case .expression(let expression) = value { expression } else { nil } }

    /// The same member of the row, with another value.
    func replacing(_ expression: Expression) -> Field {
        Field(value: .expression(expression), alias: alias ?? self.expression?.reference, span: span)
    }
}

extension Expression {
    /// Whether it is a call such as `topic()`.
    var isMessageAccessor: Bool {
        guard case .call(let name, _, _) = kind, let entry = FunctionTable.entry(named: Checker.functionName(name))
        else {
            return false
        }
        return entry.group == .message && !entry.isPure
    }

    var integerLiteral: Int? { if case .literal(.integer(let value)) = kind { value } else { nil } }
}
