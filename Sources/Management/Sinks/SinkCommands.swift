import Access
import Broker
import JSONTree
import Sinks

/// `sluice ctl sinks …`.
struct SinkCommands {
    typealias Command = AdminCommands.Command
    typealias Result = AdminCommands.Result

    let rules: RuleManager

    static let all = [
        Command(name: "sinks list", arguments: "", summary: "List sinks") { c, _ throws(AdminError) in
            SinkCommands(rules: c.rules).list()
        },
        command("show", "Show a sink, its counters and its last refusal") { c, id, _ throws(AdminError) in
            try c.show(id)
        },
        command("deliveries", "List a webhook's latest requests") { c, id, _ throws(AdminError) in try c.deliveries(id)
        },
        command("pause", "Stop delivering; rows are buffered") { c, id, _ throws(AdminError) in try c.pause(id, true) },
        command("resume", "Continue delivering") { c, id, _ throws(AdminError) in try c.pause(id, false) },
        command("test", "Send one real request", option: "row") { c, id, row throws(AdminError) in try c.test(id, row)
        },
    ]

    private static func command(
        _ word: String, _ summary: String, option: String? = nil,
        _ run: @escaping @Sendable (SinkCommands, _ id: String, _ option: String?) throws(AdminError) -> Result
    ) -> Command {
        let arguments = "<type:name>" + (option.map { " [--\($0) JSON]" } ?? "")
        return Command(name: "sinks \(word)", arguments: arguments, summary: summary) { c, words throws(AdminError) in
            let usage = "sinks \(word) \(arguments)"
            let options = try CommandOptions(words, allowed: option.map { [$0] } ?? [], usage: usage)
            return try run(
                SinkCommands(rules: c.rules), AdminCommands.one(options.words, usage), option.flatMap(options.text))
        }
    }

    private func list() -> Result {
        let sinks = rules.sinkStatuses
        let lines = sinks.map { sink in
            "Sink{id=\(sink.id), status=\(Self.words(sink)), queuing=\(sink.counters.queuing), "
                + "success=\(sink.counters.success), failed=\(sink.counters.failed), dropped=\(sink.counters.dropped)}\n"
        }
        return Result(text: lines.isEmpty ? "No sinks.\n" : lines.joined(), data: .array(sinks.map(Self.data)))
    }

    private func show(_ id: String) throws(AdminError) -> Result {
        let sink = try status(id)
        var text = "Id:\n  \(sink.id)\nStatus:\n  \(sink.state.name)"
        if case .disconnected(let reason) = sink.state { text += " (\(reason))" }
        if sink.isDraining { text += ", removed: it delivers what it has" }
        if sink.isPaused { text += "\n  paused; to continue: sluice ctl sinks resume \(sink.id)" }
        for phrase in sink.trouble.phrases { text += "\n  \(phrase)" }
        text += "\nMetrics:\n" + sink.counters.named.map { "  \($0.name.padded(to: 24)): \($0.value)\n" }.joined()
        if sink.deliveries != nil { text += "Concurrency limit:\n  \(sink.concurrencyLimit)\n" }
        if let error = sink.lastError { text += "Last error:\n  \(error)\n" }
        if let refusal = sink.deliveries?.lastRefusal { text += "Last refusal:\n" + refusal.details }
        return Result(text: text, data: Self.data(sink))
    }

    private func deliveries(_ id: String) throws(AdminError) -> Result {
        let sink = try status(id)
        guard let attempts = sink.deliveries?.attempts else { throw .failed("\(sink.id) sends no requests") }
        return Result(
            text: attempts.isEmpty ? "No deliveries.\n" : attempts.map(\.line).joined(),
            data: .array(attempts.map(\.data)))
    }

    private func pause(_ id: String, _ isPaused: Bool) throws(AdminError) -> Result {
        let worker = try worker(id)
        worker.setPaused(isPaused)
        return Result(
            text: isPaused
                ? "\(worker.id) is paused on this node. Its rows are buffered, within buffer.max_bytes and max_age.\n"
                : "\(worker.id) is delivering.\n",
            data: .object(["id": .string(worker.id), "paused": .boolean(isPaused)]))
    }

    private func test(_ id: String, _ row: String?) throws(AdminError) -> Result {
        let worker = try worker(id)
        let (request, attempt): (RequestPreview?, DeliveryAttempt)
        do { (request, attempt) = try worker.sendTest(row: row ?? Self.sampleRow) } catch {
            throw .failed(error.reason)
        }
        let text = "Request:\n\(request?.details ?? "")Response:\n\(attempt.details)"
        guard attempt.verdict == .delivered else { throw .failed("the test request failed\n" + text.dropLast()) }
        return Result(text: text, data: .object(["request": request?.data ?? .null, "response": attempt.data]))
    }

    private static let sampleRow =
        #"{"clientid":"sluice-test","event":"message.publish","payload":"{\"test\":true}","qos":0,"topic":"sluice/test"}"#

    private func status(_ id: String) throws(AdminError) -> SinkStatus {
        let sinks = rules.sinkStatuses
        guard let sink = sinks.first(where: { $0.id == id || $0.name == id }) else {
            throw .notFound("there is no sink \"\(id)\"; the sinks are: \(sinks.map(\.id).joined(separator: ", "))")
        }
        return sink
    }

    private func worker(_ id: String) throws(AdminError) -> SinkWorker {
        let id = try status(id).id
        guard let worker = rules.runtime.worker(id) else { throw .conflict("\(id) was removed and is draining") }
        return worker
    }

    /// `connected losing rows`.
    private static func words(_ sink: SinkStatus) -> String {
        var words = [sink.state.name]
        if sink.isPaused { words.append("paused") }
        if sink.isDraining { words.append("draining") }
        if sink.trouble.loss != nil {
            words.append(sink.trouble.losesRows ? "losing rows" : "losing rows to dead letters")
        }
        if sink.trouble.holdsPublishers { words.append("holding publishers") }
        return words.joined(separator: " ")
    }

    private static func data(_ sink: SinkStatus) -> JSONValue {
        func metrics(_ counters: SinkCounters) -> JSONValue {
            .object(Dictionary(uniqueKeysWithValues: counters.named.map { ($0.name, .integer($0.value)) }))
        }
        var reason: JSONValue = .null
        if case .disconnected(let text) = sink.state { reason = .string(text) }
        return .object([
            "id": .string(sink.id), "type": .string(sink.type), "name": .string(sink.name),
            "status": .string(sink.state.name), "status_reason": reason, "draining": .boolean(sink.isDraining),
            "paused": .boolean(sink.isPaused), "concurrency_limit": .integer(sink.concurrencyLimit),
            "problems": .array(sink.trouble.phrases.map(JSONValue.string)), "metrics": metrics(sink.counters),
            "buffered_bytes": .integer(sink.bufferedBytes), "last_error": JSONValue(text: sink.lastError),
            "last_refusal": sink.deliveries?.lastRefusal?.data ?? .null,
            "rules": .array(sink.rules.map { .object(["id": .string($0.ruleID), "metrics": metrics($0.counters)]) }),
        ])
    }
}
