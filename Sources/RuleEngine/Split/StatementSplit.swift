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
        guard let span = statement.stateSpan else { return nil }
        guard case .select(let fields) = statement.body else {
            let problem = "FOREACH cannot be combined with windows or lag"
            throw Refusal(problems: [
                Diagnostic(.misplacedState, span, problem, hint: "republish its rows to a second rule")
            ])
        }
        let sorted = SortedFields(fields, columns: CompiledRule.columns(statement) ?? [])
        let conflicts = sorted.laterAliases + (statement.grouping == nil ? sorted.sharedRoots : [])
        guard conflicts.isEmpty else { throw Refusal(problems: conflicts) }
        if let grouping = statement.grouping {
            self = try WindowSplitter.split(sorted, where: statement.condition, grouping, time: time)
        } else {
            self = try LagSplitter.split(sorted, where: statement.condition, partitions: statement.partitions)
        }
    }

    /// What the operator evaluates, for the plan.
    func steps(text: (Range<Int>) -> String) -> [RulePlan.Step] {
        guard case .select(let fields) = output.body else { return [] }
        let (clause, note) =
            if case .window = shape { ("HAVING ", "when the window closes") } else { ("WHERE ", "by the rule's state") }
        return fields.map { RulePlan.Step(.field, text($0.span), note: note) }
            + (output.condition.map { [RulePlan.Step(.condition, clause + text($0.span), note: note)] } ?? [])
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

    /// All stateless fields are evaluated first, so a stateful field would see the aliases that follow it.
    var laterAliases: [Diagnostic] {
        var later: Set<String> = []
        var problems: [Diagnostic] = []
        for (field, isStateful) in all.reversed() {
            guard isStateful else {
                if let alias = field.alias { later.insert(alias.name) }
                continue
            }
            guard let part = field.expression?.first(where: { later.contains($0.reference?.name ?? "") }) else {
                continue
            }
            problems.append(
                Diagnostic(
                    .misplacedState, part.span, "`\(part.reference?.name ?? "")` is the alias of a later field",
                    hint: "move that field before this one, or give it another name"))
        }
        return problems
    }

    /// The two parts of a statement cannot both write one object.
    var sharedRoots: [Diagnostic] {
        let taken = columns.union(stateless.compactMap { $0.alias?.name })
        return all.filter(\.isStateful).compactMap(\.field.alias).filter {
            !$0.steps.isEmpty && taken.contains($0.name)
        }.map {
            Diagnostic(
                .misplacedState, $0.span, "a value of lag cannot be put into `\($0.name)`",
                hint: "give it an alias without a dot")
        }
    }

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
    /// Of the first part that needs state; nil if none does.
    var stateSpan: Range<Int>? {
        grouping?.span ?? expressions.lazy.compactMap { $0.first { $0.stateFunction != nil } }.first?.span
    }

    private var expressions: [Expression] {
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
