/// A rule ready to be evaluated: immutable, shared by all shards.
///
/// Rows that it selects point into its memory; they are used while the rule is alive and before the arena is reset.
// Immutable after `compile`; the unchecked part is the literal pool's memory.
package final class CompiledRule: @unchecked Sendable {
    package let id: String
    package let sql: String
    /// What the rule listens to, each entry once.
    package let topics: [RuleTopic]
    /// The paths into the payload that it reads, as written (`payload.device.id`), each once.
    package let paths: [String]
    /// The columns that it reads by name, in ascending order; `*` among them reads all.
    package let columns: [String]
    let payloadReferences: [[Reference.Step]]
    private let program: RuleProgram
    private let pool: LiteralPool
    private let payloadPaths: PayloadPaths
    private let identity: UnsafeBufferPointer<Int32>
    private let slotCount: Int
    private let usesEvent: Bool
    private let repeatsEvent: Bool
    /// The compiled form for people.
    package let plan: RulePlan
    package let options: CompileOptions
    /// The declarations of the topics that its events may have.
    package let declarations: [PayloadDeclaration]
    /// The topic filters of the broken declarations that its events may come under.
    package let brokenFilters: [String]
    /// Whether one of them has a binary format, or is broken.
    let mayBeTyped: Bool
    /// Whether it has no result for the empty retained message that clears a typed topic.
    private(set) var skipsCleared = false
    /// See ``CodecFunctions``.
    private(set) var callsCodecs = false
    /// Nil unless its rows may hold binary data of a payload format.
    package private(set) var rowPayloads: RowPayloads?
    /// See ``StatementSplit/fingerprint(of:inputs:condition:)``.
    package private(set) var fingerprint: UInt64 = 0
    /// Set for a stateful statement. It then selects the values that the state operator takes, not rows.
    package let state: StateProgram?
    /// False if an evaluation gives the values of a state's inputs instead.
    package var selectsRows: Bool { state == nil }

    init(
        _ sql: String, _ id: String, _ topics: [RuleTopic], _ program: @escaping RuleProgram, _ compiler: Compiler,
        _ options: CompileOptions, state: StateProgram? = nil
    ) throws(EvaluationError) {
        self.options = options
        self.state = state
        self.id = id
        self.sql = sql
        self.topics = topics
        self.program = program
        declarations = options.resources.payloads.declarations(reaching: topics)
        let broken = options.resources.payloads.brokenFilters(reaching: topics)
        brokenFilters = broken
        let isTyped = declarations.contains { $0.codec != nil }
        mayBeTyped = isTyped || !broken.isEmpty
        payloadReferences = compiler.payloadReferences
        payloadPaths = PayloadPaths(compiler.payloadReferences)
        paths = payloadPaths.names
        columns = compiler.columns.sorted()
        pool = compiler.pool
        identity = try compiler.pool.buffer(payloadPaths.slots)
        slotCount = compiler.slotCount
        usesEvent = compiler.usesEvent
        repeatsEvent = compiler.repeatsEvent
        var plan = compiler.plan(topics, payloadPaths.names)
        if isTyped { plan.describe(declarations) }
        self.plan = plan
    }

    /// - Parameters:
    ///   - id: of the rule, for the column `metadata`.
    ///   - coverage: counts the branches that evaluations take; a new one for each compilation.
    /// - Returns: the rule, unless a finding is an error; and all findings, in the order of the text.
    package static func compile(
        sql: String, id: String, options: CompileOptions = CompileOptions(), coverage: RuleCoverage? = nil
    ) -> (rule: CompiledRule?, diagnostics: [Diagnostic]) {
        let options = options.withOwnCodecs
        let parsed = FieldNames.parse(RuleSQL(sql, version: options.version))
        guard var statement = parsed.statement else { return (nil, parsed.diagnostics) }
        let (topics, checked) = Checker.check(statement, resources: options.resources)
        guard parsed.isValid else { return (nil, together(parsed.diagnostics, checked, statement, Array(sql.utf8))) }
        let types = options.possibleTypes(in: statement, topics: topics)
        let paths =
            (PayloadPathCheck(statement, topics: topics, resources: options.resources).findings.all + types.findings.all)
            .map(options.resources.graded)
        var diagnostics = (parsed.diagnostics + checked + paths).sorted { $0.span.lowerBound < $1.span.lowerBound }
        guard !diagnostics.contains(where: { $0.severity == .error }) else { return (nil, diagnostics) }
        let comparisons = OrderedComparisons(types, version: options.version)
        statement = comparisons.rewritten(statement)
        let split: StatementSplit?
        do throws(SplitRefusal) { split = try options.split(statement, sql: sql, comparisons) } catch {
            return (nil, (diagnostics + error.problems).sorted { $0.span.lowerBound < $1.span.lowerBound })
        }
        do {
            var parts = PartCompiler(sql: sql, id: id, options: options)
            var compiler = try parts.makeCompiler()
            compiler.coverage = coverage
            compiler.rowPaths = options.rowPaths
            let program = if let split { try compiler.compile(split.input) } else { try compiler.compile(statement) }
            let state = if let split { try parts.compile(split) } else { StateProgram?.none }
            compiler.order += parts.steps
            let rule = try CompiledRule(sql, id, topics, program, compiler, options, state: state)
            // The state of a rule takes null for a missing value.
            if state == nil, options.version < .v2,
                let finding = NullMetricCheck.finding(in: statement, declarations: rule.declarations)
            {
                diagnostics.append(finding)
            }
            rule.callsCodecs = CodecFunctions.areCalled(by: statement, version: options.version)
            diagnostics += TextAsNumberCheck(statement, options: options)?.findings.all ?? []
            diagnostics += EarlyDecodeCheck.findings(in: statement, of: rule)
            rule.rowPayloads = RowPayloads(rule)
            rule.skipsCleared = (rule.mayBeTyped || !rule.declarations.isEmpty) && rule.readsFields(in: statement)
            rule.fingerprint =
                split?.fingerprint
                ?? StatementSplit.fingerprint(of: statement, inputs: [], condition: statement.condition)
            diagnostics += (parts.diagnostics + compiler.diagnostics).filter { $0.span.upperBound <= sql.utf8.count }
            return (rule, diagnostics.sorted { $0.span.lowerBound < $1.span.lowerBound })
        } catch {
            let problem = Diagnostic(.badText, statement.span, "the statement's literals use too much memory")
            return (nil, diagnostics + [problem])
        }
    }

    /// A part of the statement for people, without its secrets.
    package func text(_ span: Range<Int>) -> String { options.secrets.text(span, of: options.text(with: sql)) }

    package var source: RuleSQL { RuleSQL(sql, version: options.version) }
    package var hasWindow: Bool { state?.window != nil }
    /// Whether it calls `lag`, `latest` or the like.
    package var hasAnalytics: Bool { state?.analytic != nil }

    /// The outputs that need analytic functions without PARTITION BY.
    package var unpartitionedOutputs: Set<String> {
        state?.analytic.flatMap { $0.shape.keyCount == 0 ? $0.shape.outputs : nil } ?? []
    }

    /// The most milliseconds between the ends of two tumbling or hopping windows; nil for other windows.
    package var hopLength: Int64? {
        if case .aligned(let hop, _)? = state?.window?.shape.kind { hop.maxLength } else { nil }
    }

    /// The findings about one of ``CompileOptions/expressions``, with spans in its own text.
    package func check(expression text: String, isValue: Bool) -> [Diagnostic] {
        let (expression, found) = Parser.parseCondition(text, version: options.version, isValue: isValue)
        guard let expression, let statement = FieldNames.parse(source).statement else { return found }
        return found + Checker.check(expression, isValue: isValue, beside: statement, resources: options.resources)
            + (PayloadPathCheck(statement, topics: topics, resources: options.resources).findings(in: expression)
            + options.possibleTypes(in: statement, topics: topics).findings(in: expression))
            .map(options.resources.graded)
    }

    /// Why the schemas of the rule's topics have nothing at these keys of the payload; nil if they may.
    package func problem(ofPayloadPath keys: [String]) -> (message: String, hint: String?, isError: Bool)? {
        do {
            _ = try PossibleTypes(topics: topics, declarations: declarations)
                .following(keys.map { .key($0) }, from: "payload")
            return nil
        } catch { return (error.message, error.hint, error.isCertain) }
    }

    /// The same statement, with its branches counted.
    package func watched(by coverage: RuleCoverage) -> CompiledRule {
        Self.compile(sql: sql, id: id, options: options, coverage: coverage).rule ?? self
    }

    /// The same statement, for actions that read only those parts of its rows.
    package func selecting(_ paths: @autoclosure () -> RowPaths) -> CompiledRule {
        guard repeatsEvent else { return self }
        var options = options
        options.rowPaths = paths()
        return Self.compile(sql: sql, id: id, options: options).rule ?? self
    }

    /// What is said of a name or an index alone, whatever the rest of the statement is.
    private static let onNames: Set<Diagnostic.Code> = [.unknownColumn, .textLikeColumn, .dashInName, .indexZero]

    /// The text's problems, and what is certainly wrong with the parts that could be read.
    private static func together(
        _ problems: [Diagnostic], _ checked: [Diagnostic], _ statement: Statement, _ text: [UInt8]
    ) -> [Diagnostic] {
        // `t/#` without quotes has a name in it that nobody meant.
        func isWord(_ one: Diagnostic) -> Bool {
            !problems.contains { problem in
                let gap = one.span.upperBound..<max(one.span.upperBound, min(problem.span.lowerBound, text.count))
                return problem.span.lowerBound >= one.span.upperBound && !text[gap].contains { $0 <= 32 }
            }
        }
        func isApart(_ one: Diagnostic) -> Bool {
            !problems.contains { $0.span.overlaps(one.span) || $0.span.lowerBound == one.span.lowerBound }
        }
        let certain = checked.filter { one in
            one.severity == .error && one.code != .literalCondition && (one.code == .unknownEvent || isApart(one))
                || one.code == .aliasLikeColumn
                || statement.hasAllNames && onNames.contains(one.code) && isApart(one) && isWord(one)
        }
        return (problems + certain).sorted { $0.span.lowerBound < $1.span.lowerBound }
    }

    /// Evaluates the rule for one event that FROM has been matched with.
    ///
    /// Rows are appended to `rows`, unless anything raised. They lie in the context's arena, which the caller resets.
    /// The event is not kept.
    package func evaluate(_ event: any EventColumns, in context: EvaluationContext, rows: RowList) -> Outcome {
        context.frame.payload.begin(payloadPaths)
        if mayBeTyped, let outcome = declarePayload(of: event, in: context) { return outcome }
        return run(event, in: context, map: identity.baseAddress, rows: rows)
    }

    /// - Returns: nil unless the event's topic or payload cannot be read, or the event is skipped.
    @inline(never)
    private func declarePayload(of event: any EventColumns, in context: EvaluationContext) -> Outcome? {
        do {
            let isCleared = try context.declarePayload(of: event, in: options.resources.payloads)
            return isCleared && skipsCleared ? .noResult : nil
        } catch { return .failed(error) }
    }

    /// - Parameter map: the number, in the frame's payload cache, of each of this rule's paths.
    func run(
        _ event: any EventColumns, in context: EvaluationContext, map: UnsafePointer<Int32>?, rows: RowList
    ) -> Outcome {
        let frame = context.frame
        let before = rows.count
        if let map { frame.pathMap = map }
        context.arena.typedPayload.keepsBytes = callsCodecs
        if usesEvent { context.event = event }
        defer {
            frame.end()
            if usesEvent { context.event = nil }
        }
        do {
            try frame.begin(event, slotCount: slotCount)
            let count = try program(frame, rows)
            return count == 0 ? .noResult : .passed(count)
        } catch {
            rows.truncate(to: before)
            return outcome(of: error, for: event, in: context)
        }
    }

    /// JSON needs no declaration to be read, so the message that clears a JSON topic is recognized only after a failure.
    @inline(never)
    private func outcome(of failure: EvaluationError, for event: any EventColumns, in context: EvaluationContext)
        -> Outcome
    {
        let isCleared =
            skipsCleared && (try? context.clearsDeclaredTopic(event, in: options.resources.payloads)) == true
        return isCleared ? .noResult : .failed(failure)
    }

    /// The ids of the sources that FROM names.
    package var sources: [String] { topics.compactMap { if case .source(let id) = $0 { id } else { nil } } }

    /// The compiled form for people: topics, what is read, and the order of evaluation; ends with a line break.
    package func explain() -> String { "rule \(id)\n" + plan.text }
}
