import Broker
import RuleFiles
import Sinks

/// One node's sinks. A sink is named by `type:name`, by its name, or by the name of the short form that made it.
package enum SinkOperations {
    package struct PauseRequest: ControlMessage {
        package var id: String
        package var paused: Bool

        package init(id: String, paused: Bool) {
            self.id = id
            self.paused = paused
        }
    }

    package struct TestRequest: ControlMessage {
        package var id: String
        /// A JSON object.
        package var row: String?

        package init(id: String, row: String? = nil) {
            self.id = id
            self.row = row
        }
    }

    package struct TestResult: ControlMessage {
        @Nullable package var request: RequestRecord?
        package var response: AttemptRecord
    }

    static let all: [any AnyControlOperation] = [
        list, show, summaries, deliveries, pause, test, BufferLoadReporter.operation,
    ]

    package static let list = ControlOperation<Empty, [SinkRecord]>.query("sinks.list") { plane, caller, _ in
        plane.rules.active.settle()
        return plane.rules.active.sinkStatuses.map { record($0, plane, caller) }
    }

    package static let show = ControlOperation<Target, SinkRecord>.query("sinks.show") { plane, caller, sink in
        plane.rules.active.settle()
        return record(try status(sink.id, plane), plane, caller)
    }

    /// This node's share of ``SinkSummary``.
    package static let summaries = ControlOperation<SinkSummary.Query, [SinkSummary.Part]>.query("sinks.summaries") {
        plane, caller, query in try SinkSummary.parts(query, plane, caller)
    }

    /// The newest first.
    package static let deliveries = ControlOperation<Target, [AttemptRecord]>.query("sinks.deliveries") {
        plane, caller, target in
        let sink = try status(target.id, plane)
        guard let log = sink.deliveries else { throw ControlError(.rejected, "\(sink.id) sends no requests") }
        return log.attempts.map { AttemptRecord(logged: $0, caller) }
    }

    package static let pause = ControlOperation<PauseRequest, PauseRequest>.change(
        "sinks.pause", audit: { "\($0.id) \($0.paused)" }
    ) { plane, _, request in
        let worker = try worker(request.id, plane)
        worker.setPaused(request.paused)
        try plane.rules.active.runtime.replicated.flush()
        return PauseRequest(id: worker.id, paused: request.paused)
    }

    /// Sends one real request. A refusal by the receiver is a result, not an error.
    package static let test = ControlOperation<TestRequest, TestResult>.change("sinks.test", audit: \.id) {
        plane, caller, request in
        try sendTest(worker(request.id, plane), row: request.row, caller)
    }

    static func sendTest(_ worker: SinkWorker, row: String?, _ caller: Caller) throws(SinkFailure) -> TestResult {
        let (request, attempt) = try worker.sendTest(row: row ?? sampleRow)
        return TestResult(request: request.map(RequestRecord.init), response: AttemptRecord(attempt, caller))
    }

    private static let sampleRow =
        #"{"clientid":"sluice-test","event":"message.publish","payload":"{\"test\":true}","qos":0,"topic":"sluice/test"}"#

    /// The names that a sink may have if the user calls it `name`.
    static func names(for name: String) -> [String] {
        [name] + RuleObjectDocument.ruleIDs(forName: name).dropFirst().map { $0 + "~1" }
    }

    /// What the user calls a sink: the name of a short form or of an action, or `<rule> #<n>` for an inline action.
    static func displayName(of id: String) -> String {
        let name = String(id.drop { $0 != ":" }.dropFirst())
        if let suffix = shortFormSuffixes.first(where: name.hasSuffix) { return String(name.dropLast(suffix.count)) }
        return name.replacing("~", with: " #")
    }

    private static let shortFormSuffixes = names(for: "").dropFirst()

    private static func record(_ sink: SinkStatus, _ plane: ControlPlane, _ caller: Caller) -> SinkRecord {
        SinkRecord(sink, rates: sink.isDraining ? .zero : plane.monitor.rates("sink:\(sink.id)"), caller)
    }

    static func status(_ id: String, _ plane: ControlPlane) throws(ControlError) -> SinkStatus {
        let sinks = plane.rules.active.sinkStatuses
        for name in names(for: id) {
            if let sink = sinks.first(where: { $0.id == name || $0.name == name }) { return sink }
        }
        throw ControlError(
            .notFound,
            "there is no sink \"\(id)\"; the sinks are: \(sinks.prefix(50).map(\.id).joined(separator: ", "))")
    }

    private static func worker(_ id: String, _ plane: ControlPlane) throws(ControlError) -> SinkWorker {
        let id = try status(id, plane).id
        guard let worker = plane.rules.active.runtime.worker(id) else {
            throw ControlError(.conflict, "\(id) was removed and is draining")
        }
        return worker
    }
}
