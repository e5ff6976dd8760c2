/// Checks a statement's paths against the schemas of its topics, through aliases, FOREACH and `schema_decode`.
struct PayloadPathCheck {
    private(set) var findings = Findings()
    private let resources: RuleResources
    private let columns: Set<String>
    /// What `payload` and the aliases hold; other names are unknown.
    private var names: [String: PossibleTypes]

    /// Checks the whole statement.
    init(_ statement: Statement, topics: [RuleTopic], resources: RuleResources) {
        self.resources = resources
        columns = Set(topics.flatMap(\.event.columns))
        names = ["payload": PossibleTypes(topics: topics, declarations: resources.payloads.declarations)]
        guard !resources.payloads.schemas.isEmpty || !resources.payloads.declarations.isEmpty else { return }
        switch statement.body {
        case .select(let fields):
            check(fields)
            check([statement.condition])
        case .foreach(let fields, let each, let inCase):
            let collection = check(fields)
            check([statement.condition])
            define(fields.last?.alias?.name ?? "item", as: collection.elements, isReplacing: fields.last?.alias != nil)
            check([inCase])
            check(each ?? [])
        }
        let grouping = statement.grouping
        check((grouping?.keys ?? []) + statement.partitions.values.joined())
        check([grouping?.filter, grouping?.trigger, grouping?.having])
    }

    /// The findings about an expression of one of the rule's keys.
    func findings(in expression: Expression) -> [Diagnostic] {
        var check = self
        check.findings = Findings()
        _ = check.types(of: expression)
        return check.findings.all
    }

    /// - Returns: the types of the last field.
    @discardableResult
    private mutating func check(_ fields: [Field]) -> PossibleTypes {
        var last = PossibleTypes.unknown
        for field in fields {
            last = field.expression.map { types(of: $0) } ?? .unknown
            guard let alias = field.alias else { continue }
            define(alias.name, as: alias.steps.isEmpty ? last : .unknown)
        }
        return last
    }

    /// A path that leads nowhere in an alias goes into the column or the earlier value of that name, so both are unknown.
    private mutating func define(_ name: String, as types: PossibleTypes, isReplacing: Bool = false) {
        let isAmbiguous = columns.contains(name) || !isReplacing && names[name] != nil
        names[name] = isAmbiguous ? .unknown : types
    }

    private mutating func check(_ expressions: [Expression?]) {
        for case let expression? in expressions { _ = types(of: expression) }
    }

    private mutating func types(of expression: Expression) -> PossibleTypes {
        if let reference = expression.reference { return types(of: reference) }
        guard expression.stateFunction?.isWindow != true else { return .unknown }
        let operands = expression.operands
        let inner = operands.map { types(of: $0) }
        switch expression.kind {
        case .comparison(let operation, let left, let right) where operation != .matchesTopic:
            let isEquality = operation == .equal || operation == .notEqual
            check(left, inner[0], against: [right], isEquality: isEquality)
            check(right, inner[1], against: [left], isEquality: isEquality)
        case .isIn(let value, let list, _): check(value, inner[0], against: list, isEquality: true)
        case .choice(let operand?, let branches, _):
            check(operand, inner[0], against: branches.map(\.when), isEquality: true)
        default: break
        }
        switch expression.calledName {
        case "json_decode" where inner.count == 1: return inner[0]
        case SchemaFunction.decode.rawValue:
            guard case .success(let schema)? = resources.schema(namedBy: operands) else { return .unknown }
            return PossibleTypes([schema.type])
        default: return .unknown
        }
    }

    private mutating func check(
        _ value: Expression, _ types: PossibleTypes, against others: [Expression], isEquality: Bool
    ) {
        guard let reference = value.reference else { return }
        let path = reference.name + reference.steps.map(\.description).joined()
        for other in others {
            guard case .literal(let literal) = other.kind,
                let problem = types.problem(comparing: path, with: literal, isEquality: isEquality)
            else { continue }
            findings.append(Diagnostic(.unknownField, other.span, problem.message, hint: problem.hint))
        }
    }

    private mutating func types(of reference: Reference) -> PossibleTypes {
        do {
            return try (names[reference.name] ?? .unknown).following(reference.steps, from: reference.name)
        } catch {
            let code: Diagnostic.Code = error.isCertain ? .unknownField : .unlistedField
            findings.append(Diagnostic(code, reference.span, error.message, hint: error.hint))
            return .unknown
        }
    }
}
