import Archive
import Buffers
package import OfflineRules
package import RuleEngine
package import RuleFiles
import Windows

/// A statement from the command line, to be tried without a broker.
package struct TriedRule {
    package private(set) var offlineRule: OfflineRule

    var rule: CompiledRule { offlineRule.compiled }

    /// Whether the statement is a FOREACH, which can give several rows.
    package var isForeach: Bool { rule.plan.steps.contains { $0.kind == .element } }

    /// The name of an event that FROM takes: a publish if it has a topic filter, else its first event.
    package var defaultEvent: String {
        let events = rule.topics.map(\.event)
        return (events.contains(.messagePublish) ? .messagePublish : events.first ?? .messagePublish).rawValue
    }

    /// A finding about the statement, with its picture.
    package struct Finding: Sendable {
        package let isError: Bool
        package let code: String
        package let message: String
        package let hint: String?
        package let line: Int
        package let column: Int
        package let utf16Span: Range<Int>
        /// Several lines: message, source line, caret, hint.
        package let picture: String
    }

    /// - Returns: nil in place of the rule when a finding is an error.
    package static func compile(
        _ sql: String, version: RuleVersion = .v1, environment: [String: String] = [:],
        resources: RuleResources = RuleResources(),
        validations: [PayloadValidation] = []
    ) -> (rule: TriedRule?, findings: [Finding]) {
        let (compiled, diagnostics) = CompiledRule.compile(
            sql: sql, id: "try", options: CompileOptions(resources: resources, version: version))
        func offset(_ bytes: Int) -> Int { String(decoding: sql.utf8.prefix(bytes), as: UTF8.self).utf16.count }
        let findings = diagnostics.map { diagnostic in
            let (line, column) = Diagnostic.position(of: diagnostic.span.lowerBound, in: sql)
            return Finding(
                isError: diagnostic.severity == .error, code: diagnostic.code.rawValue, message: diagnostic.message,
                hint: diagnostic.hint, line: line, column: column,
                utf16Span: offset(diagnostic.span.lowerBound)..<offset(diagnostic.span.upperBound),
                picture: diagnostic.rendered(in: sql))
        }
        let rule = compiled.map { OfflineRule($0, validations: validations, environment: environment) }
        return (rule.map { TriedRule(offlineRule: $0) }, findings)
    }

    package func checked(by validations: [PayloadValidation]) -> TriedRule {
        var checked = self
        checked.offlineRule.validations = validations
        return checked
    }

    package enum Outcome: Sendable {
        /// JSON, one text for each row; at least one.
        case rows([String])
        case noRow(Reason, String)
        /// The class of the failure, what it is, and a picture of the place: in the payload where that is at fault, else in the statement.
        case failed(name: String, explanation: String, picture: String?)
    }

    /// Why an event gave no row.
    package enum Reason: String, Sendable {
        case from, condition = "where", inCase = "incase", foreach
        /// The rule's state has taken it.
        case state
        /// A declaration or a validation has stopped it.
        case refused
    }

    /// Evaluates the statement for one event. The clock then runs on, until its window closes or its alarm fires.
    /// - Parameter unusable: is called if the rule could not use some values.
    package func run(_ request: TryRequest, unusable: (UnusableSummary) -> Void = { _ in }) throws(TryRequest.Mistake)
        -> Outcome
    {
        let input = try request.resolved(for: rule)
        guard input.isTaken(by: rule) else {
            return .noRow(.from, notListening(input))
        }
        if let refusal = refusal(of: input, at: request.nowNanoseconds) { return .noRow(.refused, refusal) }
        // Compiled anew so that it counts its branches: they tell why there is no row.
        let coverage = RuleCoverage()
        let offline = offlineRule.start(
            rule.watched(by: coverage), in: offlineRule.makeContext(request.nowNanoseconds), hasFilters: false)
        let text = OutputBuffer()
        var rows: [String] = []
        var failure: Outcome?
        func receive(_ output: OfflineRun.Output, _: any EventColumns) {
            do throws(EvaluationError) {
                text.removeAll()
                try JSON.append(
                    try output.row, to: text, undefinedAs: rule.options.version.undefinedAs,
                    keepsBytes: offline.context.arena.keepsBytes, marksText: true,
                    limit: EvaluationLimits.maxRowBytes)
                rows.append(text.description)
            } catch { failure = failure ?? failed(error, input, coverage.failure) }
        }
        offline.advance(to: request.nowNanoseconds, receive)
        let isSelected = offline.feed(input.dictionary, receive)
        offline.advance(to: request.nowNanoseconds + offline.horizon, receive)
        offline.unusable.map(unusable)
        if let failure { return failure }
        guard rows.isEmpty else { return .rows(rows) }
        return isSelected
            ? .noRow(.state, "the rule's state accepted the message, but produces no row for this message alone")
            : noRow(coverage)
    }

    /// Why the broker would show the event to no rule.
    func refusal(of input: TryRequest.Resolved, at nanoseconds: Int64) -> String? {
        OfflineChecks(rule, offlineRule.validations, beside: offlineRule.makeContext(nanoseconds)).refusal(
            of: input.dictionary, input.event)
    }

    /// Evaluates the statement for a line of an archive. The rows themselves are left out.
    /// - Returns: nil if the line is not an event.
    package func run(archived line: [UInt8]) -> Outcome? {
        let (event, context, rows) = (ArchivedEvent(), offlineRule.makeContext(0), RowList())
        return line.withUnsafeBytes { line in
            guard (try? event.read(line, in: context.arena)) != nil else { return nil }
            guard rule.listens(to: event.kind, topic: event.topic, source: event.source) else {
                return .noRow(.from, "FROM does not match it")
            }
            context.nowNanoseconds = Int64(event.timestamp ?? 0) * 1_000_000
            return switch rule.evaluate(event, in: context, rows: rows) {
            case .passed: .rows([])
            case .noResult: .noRow(.condition, "WHERE is false, or FOREACH finds no element")
            case .failed(let error): .failed(name: error.name, explanation: error.explanation, picture: nil)
            }
        }
    }

    /// The median time of one evaluation, its rows' JSON included; measured for 20 ms at most, with state of its own.
    package func nanoseconds(_ request: TryRequest) throws(TryRequest.Mistake) -> Int? {
        let input = try request.resolved(for: rule)
        guard input.isTaken(by: rule),
            refusal(of: input, at: request.nowNanoseconds) == nil
        else { return nil }
        let context = offlineRule.makeContext(request.nowNanoseconds)
        return EvaluationTimer(rule: rule, event: input.dictionary, context: context).medianNanoseconds()
    }

    // MARK: Reasons

    private func notListening(_ input: TryRequest.Resolved) -> String {
        let wanted = rule.topics.map { topic in
            switch topic {
            case .filter(let filter): "\"\(filter)\""
            case .invalid(let text): "nothing for the invalid filter \"\(text)\""
            case .event(let event): "the event \(event.rawValue)"
            case .source(let id): "the source \(id)"
            }
        }.joined(separator: ", ")
        let given =
            input.event == .messagePublish
            ? "the topic \"\(String(decoding: input.topic, as: UTF8.self))\"" : "the event \(input.event.rawValue)"
        return "FROM matches \(wanted), not \(given)"
    }

    private func noRow(_ coverage: RuleCoverage) -> Outcome {
        let refused = coverage.points.filter { $0.refused > 0 }
        if let point = refused.first(where: { $0.kind == .condition }) {
            return .noRow(.condition, "WHERE is false: \(rule.text(point.span))")
        }
        if let point = refused.first(where: { $0.kind == .inCase }) {
            return .noRow(.inCase, "INCASE is false for each element: \(rule.text(point.span))")
        }
        return .noRow(.foreach, "FOREACH finds no element")
    }

    /// - Parameter span: of the part of the statement that raised.
    private func failed(_ error: EvaluationError, _ input: TryRequest.Resolved, _ span: Range<Int>?) -> Outcome {
        var picture = span.map { span in
            let start = rule.text(0..<span.lowerBound).utf8.count
            let end = rule.text(0..<span.upperBound).utf8.count
            return Diagnostic.picture(of: start..<end, in: rule.text(0..<rule.sql.utf8.count))
        }
        if case .string(let payload)? = input.columns["payload"] {
            if case .decodeJSON(let offset) = error { picture = PayloadPicture.text(payload, at: offset) }
            // A function may have decoded other bytes.
            if case .decodePayload(let fault) = error, let offset = fault.offset, let format = input.format,
                (try? format.value(of: payload)) == nil
            {
                picture = PayloadPicture.hex(payload, at: offset)
            }
        }
        return .failed(name: error.name, explanation: error.explanation, picture: picture)
    }
}

extension TriedRule {
    package init(_ definition: RuleDefinition, environment: [String: String] = [:]) {
        offlineRule = OfflineRule(
            definition.compiled, state: definition.state, filters: definition.gate, environment: environment)
    }
}
