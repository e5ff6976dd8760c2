import ConfigSchema
import RuleEngine

/// Checks what templates, conditions and filters read of a payload against the schemas of the rule's topics.
enum PayloadFieldCheck {
    private static let maxProblems = 20

    static func problems(_ rule: RuleDefinition, _ actions: [String: ActionDefinition]) -> [ConfigProblem] {
        guard !rule.compiled.declarations.isEmpty else { return [] }
        let origins = StatementOrigins(rule.compiled)
        var problems: [ConfigProblem] = []
        if let sql = rule.node["sql"] {
            // The statement's own check does not follow a payload through the rule's state.
            problems += origins.payloadReads.filter(\.isKept).compactMap { problem(of: $0, in: sql, rule.compiled) }
        }
        for reader in RowReader.all(of: rule, actions, origins) {
            // An action that several rules share has defaults for the fields that only some of their topics have.
            for read in reader.tracer.payloadReads
            where problems.count < maxProblems && (read.isKept || !reader.optionalSpans.contains(read.span)) {
                if let problem = problem(of: read, in: reader.node, rule.compiled) { problems.append(problem) }
            }
        }
        return problems
    }

    private static func problem(of read: OriginTracer.PayloadRead, in node: YAMLNode, _ rule: CompiledRule)
        -> ConfigProblem?
    {
        if read.isKept, rule.rowPayloads?.commonFormat == nil, rule.declarations.contains(where: { $0.codec != nil }) {
            return node.warning(
                .conflict,
                "the rule's topics may have different formats, and a payload in its state has no topic to tell which",
                hint: "decode it first, as in last_value(json_decode(payload))", at: read.span)
        }
        guard let (message, hint, isError) = rule.problem(ofPayloadPath: read.keys) else { return nil }
        let refuses = isError && !rule.options.resources.toleratesSchemaChanges
        let place = node.place(of: read.span)
        return ConfigProblem(
            ProblemCode(isError ? .unknownField : .unlistedField), message, severity: refuses ? .error : .warning,
            hint: hint, in: node.source,
            at: place.start, length: place.length)
    }
}
