import Buffers
import Logging
import RowQueue
import RuleFiles
import Sinks

/// A source on one node.
package struct SourceStatus: Sendable {
    package let id: String
    package let connectorID: String
    /// `stopped` if it is disabled or no enabled rule reads it, and `standby` while another node is to subscribe.
    package let status: String
    package let reason: String?
    package let received: Int
    package let rules: [String]
}

/// A node's sources. Any thread. [ADR-0041]
final class SourceService: Sendable {
    private struct State {
        var definitions: [SourceDefinition] = []
        var subscribers: [String: MQTTSubscriber] = [:]
        /// Read when the first source appears.
        var history: SourceHistory?
        var isStopped = false
    }

    private let rules: RuleDistributor
    private let alarms: AlarmTable
    private let log: SharedRowLog?
    private let runtime: any Runtime
    private let logger: Logger
    private let state = Guarded(State())

    init(_ rules: RuleDistributor, alarms: AlarmTable, log: SharedRowLog?, runtime: any Runtime, logger: Logger) {
        self.rules = rules
        self.alarms = alarms
        self.log = log
        self.runtime = runtime
        self.logger = logger
    }

    /// After the shards have been given the rules. A source that no rule reads stays disconnected, so that the other broker
    /// keeps its messages.
    func install(_ definitions: [SourceDefinition], dataDirectory: String) {
        let read = rules.active.bySource
        let running = definitions.filter { $0.source.isEnabled && read[$0.id] != nil }
        state.withLock { state in
            state.definitions = definitions
            for (id, subscriber) in state.subscribers where !running.contains(where: { $0.id == id }) {
                if subscriber.isIdle, !definitions.contains(where: { $0.id == id }) { state.subscribers[id] = nil }
                subscriber.assign(nil)
            }
            guard !running.isEmpty, !state.isStopped else { return }
            var history = state.history ?? SourceHistory(directory: dataDirectory)
            do { try history.record(Dictionary(running.map { ($0.source.session, $0.source.filter) }) { $1 }) } catch {
                logger.error(
                    "Cannot store the sources' filters; a restart may start new sessions on the remote brokers.",
                    metadata: ["error": "\(error)"])
            }
            state.history = history
            let router = SourceRouter(rules: rules, alarms: alarms, log: log, nodeInstance: history.instance)
            for definition in running {
                let subscriber = state.subscribers[definition.id] ?? MQTTSubscriber(id: definition.id, host: router)
                state.subscribers[definition.id] = subscriber
                subscriber.assign(
                    MQTTSubscriber.Assignment(
                        definition.source, version: definition.content.number,
                        earlierFilters: history.earlierFilters(of: definition.source.session)))
            }
        }
    }

    /// Disconnects once the received messages are acknowledged. Blocks for at most three seconds.
    func stop() {
        let subscribers = state.withLock { state in
            state.isStopped = true
            return Array(state.subscribers.values)
        }
        for subscriber in subscribers { subscriber.assign(nil) }
        let deadline = runtime.now + 3000
        while !subscribers.allSatisfy(\.isIdle), runtime.now < deadline { runtime.sleep(milliseconds: 5) }
    }

    /// The sources that some node connects, and that have a client certificate.
    var certificateUsers: [CertificateUser] {
        let read = rules.active.bySource
        return state.withLock { $0.definitions }.filter { $0.source.isEnabled && read[$0.id] != nil }.compactMap {
            definition in
            definition.source.connector.clientCertificateFile.map {
                CertificateUser("source:\(definition.id)", .file($0))
            }
        }
    }

    /// By id.
    var statuses: [SourceStatus] {
        let read = rules.active.bySource
        let (definitions, subscribers) = state.withLock { ($0.definitions, $0.subscribers) }
        return definitions.sorted { $0.id < $1.id }.map { definition in
            let status = subscribers[definition.id]?.status
            let stop =
                !definition.source.isEnabled
                ? "it is disabled" : read[definition.id] == nil ? "no enabled rule reads it" : nil
            return SourceStatus(
                id: definition.id, connectorID: definition.connectorID,
                status: stop == nil ? (status?.state ?? .standby).rawValue : "stopped",
                reason: stop
                    ?? (status?.isHeld == true
                        ? "its messages are waiting for buffer space or for storage" : status?.reason),
                received: status?.received ?? 0, rules: read[definition.id]?.map(\.id) ?? [])
        }
    }
}
