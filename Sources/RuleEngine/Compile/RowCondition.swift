/// A condition over the rows of a rule: `when` of an action. The language is that of WHERE; names are the row's members.
///
/// A name that the row lacks is undefined. The event itself is there for the message accessors alone (`topic()`, …).
// Immutable after `compile`; the unchecked part is the literal pool's memory.
package final class RowCondition: @unchecked Sendable {
    /// For people, without its secrets.
    package let text: String
    /// Whether it calls a message accessor, such as `topic()`.
    package let readsMessage: Bool
    private let test: Test
    private let pool: LiteralPool
    private let slotCount: Int
    private let usesEvent: Bool
    /// The members that it reads; the n-th is in the n-th slot.
    package let names: [[UInt8]]

    private init(_ text: String, _ test: @escaping Test, _ compiler: Compiler, _ names: [String]) {
        self.text = compiler.secrets.text(0..<text.utf8.count, of: text)
        self.test = test
        readsMessage = compiler.impureFunctions.contains { FunctionTable.entry(named: $0)?.group == .message }
        pool = compiler.pool
        slotCount = compiler.slotCount
        usesEvent = compiler.usesEvent
        self.names = names.map { Array($0.utf8) }
    }

    /// - Parameters:
    ///   - ruleID: of the rule, for `metadata`.
    ///   - outputs: the members of the rule's rows; nil when they are not known.
    ///   - rule: tells the types of those members.
    /// - Returns: the condition, unless a finding is an error; and all findings, in the order of the text.
    package static func compile(
        _ text: String, ruleID: String, outputs: Set<String>?, resources: RuleResources = RuleResources(),
        secrets: SecretSpans = SecretSpans(), version: RuleVersion = .v1, rule: CompiledRule? = nil
    ) -> (condition: RowCondition?, diagnostics: [Diagnostic]) {
        let (expression, found) = Parser.parseCondition(text, version: version)
        guard var expression else { return (nil, found) }
        var diagnostics = found + Checker.check(expression, over: outputs, resources: resources, version: version)
        if let types = rule?.possibleTypes {
            for var finding in types.findings(in: expression).map(resources.graded) {
                // Released files of version 1 have to load.
                if version < .v2 { finding.severity = .warning }
                diagnostics.append(finding)
            }
            expression = OrderedComparisons(types, version: version).rewritten(expression)
        }
        guard !diagnostics.contains(where: { $0.severity == .error }) else { return (nil, diagnostics) }
        do {
            // Compiled over columns first, to learn the names; then each of them is a slot that the row fills.
            var names = try Compiler(sql: text, ruleID: ruleID, version: version)
            _ = try names.compileTest(expression, Scope(), inCase: false)
            var compiler = try Compiler(sql: text, ruleID: ruleID, version: version)
            compiler.resources = resources
            compiler.resources.payloads = resources.payloads.inVersion(version)
            compiler.secrets = secrets
            compiler.isOverRow = true
            var scope = Scope(hidesPayload: true)
            let columns = names.columns.sorted()
            for name in columns { scope.overlay[name] = compiler.newSlot() }
            let test = try compiler.compileTest(expression, scope, inCase: false)
            let condition = RowCondition(text, test, compiler, columns)
            return (condition, diagnostics + compiler.diagnostics)
        } catch {
            let problem = Diagnostic(.badText, expression.span, "the condition's literals use too much memory")
            return (nil, diagnostics + [problem])
        }
    }

    /// Whether it holds for a row.
    ///
    /// - Parameters:
    ///   - row: an object in the context's arena.
    ///   - event: the one that the row was made of.
    /// - Throws: what evaluating it raises.
    package func holds(
        for row: Value, event: any EventColumns, in context: EvaluationContext
    ) throws(EvaluationError) -> Bool {
        let frame = context.frame
        let before = context.event
        if usesEvent { context.event = event }
        defer {
            frame.end()
            if usesEvent { context.event = before }
        }
        try frame.begin(event, slotCount: slotCount)
        for index in names.indices { frame.slots[index] = names[index].withUnsafeBytes { row.member($0) } }
        return try test(frame)
    }
}
