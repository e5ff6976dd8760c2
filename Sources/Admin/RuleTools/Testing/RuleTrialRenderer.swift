import Buffers
import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine
import RuleFiles
import Sinks
import Windows

/// Renders what a rule's actions would do with a row.
struct RuleTrialRenderer {
    let definition: RuleDefinition
    let rules: LoadedRules
    let context: EvaluationContext
    let event: any EventColumns
    var masksSecrets = false
    /// What the receivers of actions with `reply` answer.
    var response: ReceivedResponse?

    /// Adds a row or a failure, and what the actions do with it.
    func record(_ output: OfflineRun.Output, _ seen: inout RuleTrialResult) {
        switch output {
        case .row(let row):
            seen.rows.append(StoredValue(row))
            render(row, &seen)
        case .failure(let error):
            seen.errors.append(error)
            renderError(error, &seen)
        }
    }

    func render(_ row: Value, _ seen: inout RuleTrialResult) {
        for use in definition.actions {
            do throws(EvaluationError) {
                if let when = use.when, try !when.holds(for: row, event: event, in: context) { continue }
                try render(use, row, &seen)
            } catch {
                guard case .deadLetter(let id) = use.onError else {
                    seen.unrendered.append((use.name, error.explanation))
                    continue
                }
                renderError(error, to: id, &seen)
            }
        }
    }

    /// What `on_error` does with an event that the statement raised on.
    func renderError(_ error: EvaluationError, _ seen: inout RuleTrialResult) {
        if case .deadLetter(let id) = definition.onError { renderError(error, to: id, &seen) }
    }

    private func renderError(_ error: EvaluationError, to id: String, _ seen: inout RuleTrialResult) {
        do throws(EvaluationError) {
            let row = try event.errorRow(error, ruleID: definition.id, in: context)
            let encoding = definition.payloadEncoding.forErrors
            try render(actionID: id, name: id, row, encoding, &seen)
        } catch {
            seen.unrendered.append((id, error.explanation))
        }
    }

    private func render(_ use: RuleActionUse, _ row: Value, _ seen: inout RuleTrialResult) throws(EvaluationError) {
        switch use.kind {
        case .console: break
        case .republish(let arguments):
            let action = RepublishAction(arguments, ruleID: definition.id, payloads: rules.definition.payloads)
            try republish(action, row, &seen)
        case .action(let id): try render(actionID: id, name: use.name, row, definition.payloadEncoding, &seen)
        }
    }

    private func render(
        actionID: String, name: String, _ row: Value, _ encoding: PayloadEncoding, _ seen: inout RuleTrialResult
    ) throws(EvaluationError) {
        guard let action = rules.definition.action(actionID) else {
            let reasons = (rules.broken[actionID] ?? []).map(\.message)
            seen.unrendered.append((name, reasons.isEmpty ? "it cannot be read" : reasons.joined(separator: "; ")))
            return
        }
        guard action.isEnabled else { return }
        guard let action = masksSecrets ? action.masked : action else {
            seen.unrendered.append((name, "it cannot be shown without its secrets"))
            return
        }
        let templates = self.templates
        templates.payloadEncoding = encoding
        try render(action, row, templates, &seen)
    }

    private var templates: TemplateContext {
        TemplateContext(
            arena: context.arena, eventMilliseconds: context.nowNanoseconds / 1_000_000, ruleID: definition.id,
            deliveryID: "00000000000000000000000000000001", undefinedAs: definition.undefinedAs)
    }

    /// Uses the sink's own renderer. A path below the data directory is shown relative to it.
    private func render(
        _ action: ActionDefinition, _ row: Value, _ templates: TemplateContext, _ seen: inout RuleTrialResult
    ) throws(EvaluationError) {
        let directory = "/data/"
        let sink: SinkDefinition
        do throws(SinkFailure) { sink = try action.sinkDefinition(dataDirectory: "/data") } catch {
            seen.unrendered.append((action.id, error.reason))
            return
        }
        let renderer = sink.renderer
        templates.utcOffset = renderer.utcOffset(at: templates.eventMilliseconds)
        templates.jsonTextOutputs = CompiledRule.jsonTextOutputs(ofSQL: definition.compiled.source)
        let output = OutputBuffer()
        let use = RuleUse(
            ruleID: definition.id, undefinedAs: definition.undefinedAs, payloadEncoding: templates.payloadEncoding,
            fieldLists: FieldListOutputs(ofSQL: definition.compiled.source))
        let parts: RenderedParts
        if let renderer = renderer as? any NanosecondRenderer {
            parts = try renderer.render(
                row: row, at: try messageTime(), nanosecond: 0, into: output, context: templates)
        } else {
            parts = try renderer.render(row: row, use: use, into: output, context: templates)
        }
        func add(_ request: RequestPreview, record: KeyValuePairs<String, StoredValue>?) {
            seen.requests.append(
                RuleTrialResult.Request(
                    action: action.id, method: request.method, url: request.url, headers: request.headers,
                    body: request.body, record: record, time: context.nowNanoseconds))
        }
        switch renderer.preview(parts, of: output) {
        case .request(let request): add(request, record: nil)
        case .record(let record, let request): add(request, record: record)
        case .line(let path, let text):
            let shown = path.hasPrefix(directory) ? String(path.dropFirst(directory.count)) : path
            seen.lines.append(
                RuleTrialResult.Line(action: action.id, path: shown, text: text, time: context.nowNanoseconds))
        case nil: break
        }
        if let reply = sink.reply { try render(reply, of: action, row, templates, &seen) }
    }

    /// An input's times follow the test's clock, except those that it sets. So its `timestamp` alone sets the message's time too.
    private func messageTime() throws(EvaluationError) -> MessageTime {
        let now = context.nowNanoseconds / 1_000_000
        func given(_ column: Column) throws(EvaluationError) -> Int64? {
            let value = try event.value(of: column, in: context)
            return value.kind == .integer && value.integer != now ? Int64(value.integer) : nil
        }
        let name = try event.value(of: .event, in: context)
        let isPublished = name.isText && name.bytes.elementsEqual(EventName.messagePublish.rawValue.utf8)
        let receivedAt = try given(isPublished ? .publishReceivedAt : Column("message_received_at"))
        let timestamp = try given(.timestamp) ?? now
        return MessageTime(receivedAt ?? timestamp, timestampColumn: timestamp)
    }

    /// A test has no access rules, so every Response Topic is authorized.
    private func render(
        _ renderer: any ReplyRenderer, of action: ActionDefinition, _ row: Value, _ templates: TemplateContext,
        _ seen: inout RuleTrialResult
    ) throws(EvaluationError) {
        guard let response else { return }
        var request = ReplyRequest(hops: 0, maxHops: UInt8(clamping: definition.maximumHops))
        request.read(properties: try event.value(of: .pubProps, in: context))
        request.isAuthorized = true
        let isDelivered = action.values[HTTPActionFields.successStatus].contains { $0.contains(response.status) }
        let reply = try renderer.reply(
            to: request, row: row, response: response, cause: isDelivered ? nil : "HTTP \(response.status)",
            context: templates)
        if let problem = reply.problem { seen.unrendered.append((action.id, problem)) }
        if let message = reply.message { add(message, to: &seen) }
    }

    private func republish(_ action: RepublishAction, _ row: Value, _ seen: inout RuleTrialResult)
        throws(EvaluationError)
    {
        let origin = try RepublishEvent(event, isComputed: definition.state?.kind ?? .filter != .filter, in: context)
        let templates = self.templates
        templates.payloadEncoding = definition.payloadEncoding
        guard let message = try action.message(row: row, event: origin, context: templates) else { return }
        add(message, to: &seen)
    }

    private func add(_ message: RepublishedMessage, to seen: inout RuleTrialResult) {
        seen.messages.append(
            RuleTrialResult.Message(
                topic: Array(message.topic), payload: Array(message.payload), qos: Int(message.qos),
                retain: message.retain,
                userProperties: message.userProperties.map { (Array($0.name), Array($0.value)) },
                time: context.nowNanoseconds))
    }
}
