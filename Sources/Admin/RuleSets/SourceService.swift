import Broker
import Buffers
import Dispatcher
import Logging
import RuleFiles
import Sinks
import Synchronization

/// A source on one node.
package struct SourceStatus: Sendable {
    package let id: String
    package let connectorID: String
    /// `stopped` if it is disabled, or neither read nor connected, and `standby` while another node is to subscribe.
    package let status: String
    package let reason: String?
    package let received: Int
    package let dropped: Int
    package let lostSessions: Int
    package let rules: [String]
}

/// A node's sources, and the sessions that its MQTT actions share with them. Any thread. [ADR-0041, ADR-0048]
final class SourceService: Sendable {
    private struct State {
        var definitions: [SourceDefinition] = []
        /// Those that this node cannot run.
        var unavailable: [(id: String, connectorID: String, cause: String)] = []
        /// See ``MQTTSessionPlan/Source/isUnread``.
        var unread: Set<String> = []
        /// Made when the first session is planned, like the next.
        var router: (any SourceHost)?
        var history: SourceHistory?
        var isStopped = false
    }

    let sessions = MQTTSessions()
    private let host: RuleHost
    private let runtime: any Runtime
    private let logger: Logger
    private let state = Mutex(State())

    init(_ host: RuleHost, runtime: any Runtime, logger: Logger) {
        self.host = host
        self.runtime = runtime
        self.logger = logger
    }

    /// After the shards have been given the rules. A source that no rule reads does not subscribe, so that the other broker
    /// keeps its messages.
    func install(
        _ loaded: LoadedRules, _ plans: [MQTTSessionPlan], sinks: SinkRuntime, dataDirectory: String
    ) {
        state.withLock { state in
            state.definitions = loaded.definition.sources
            state.unread = Set(plans.flatMap(\.sources).filter(\.isUnread).map(\.definition.id))
            state.unavailable = loaded.unavailable.sources.map { ($0, $1, loaded.cause(of: "source:\($0)")) }
            guard !state.isStopped, state.router != nil || !plans.isEmpty else { return }
            var history = state.history ?? SourceHistory(directory: dataDirectory)
            let filters = plans.filter(\.staysConnected).map { plan in
                (plan.name, plan.sources.filter(\.isRunning).map(\.definition.filter))
            }
            do { if !filters.isEmpty { try history.record(Dictionary(filters) { $1 }) } } catch {
                logger.error(
                    "Cannot store the sources' filters; a restart may start new sessions on the remote brokers.",
                    metadata: ["error": "\(error)"])
            }
            state.history = history
            let router =
                state.router
                ?? host.makeSourceHost(sinks: sinks, nodeInstance: history.instance, logger: logger)
            state.router = router
            sessions.install(plans, host: router, filters: history.filters(of:))
        }
    }

    /// Disconnects once the received messages are acknowledged. Blocks for at most three seconds.
    func stop() {
        state.withLock { $0.isStopped = true }
        sessions.stop()
        let deadline = runtime.now + 3000
        while !sessions.isSettled, runtime.now < deadline { runtime.sleep(milliseconds: 5) }
    }

    /// The sources that some node connects, and that have a client certificate.
    var certificateUsers: [CertificateUser] {
        let read = host.readers
        let (definitions, unread) = state.withLock { ($0.definitions, $0.unread) }
        return definitions.filter { $0.source.isEnabled && read[$0.id] != nil || unread.contains($0.id) }.compactMap {
            definition in
            definition.source.clientCertificateFile.map { CertificateUser("source:\(definition.id)", .file($0)) }
        }
    }

    /// By id.
    var statuses: [SourceStatus] {
        let read = host.readers
        let unavailable = state.withLock { $0.unavailable }.map { source in
            SourceStatus(
                id: source.id, connectorID: source.connectorID,
                status: read[source.id] == nil ? "stopped" : "disconnected",
                reason: "it cannot run: \(source.cause)", received: 0, dropped: 0, lostSessions: 0,
                rules: read[source.id] ?? [])
        }
        let (definitions, unread) = state.withLock { ($0.definitions, $0.unread) }
        let loaded = definitions.map { definition in
            let status = sessions.status(ofSource: definition.id)
            let note = read[definition.id] == nil ? "no enabled rule reads it" : nil
            var shown = status?.state ?? .standby
            let connectsUnread = unread.contains(definition.id) && shown != .standby
            let stop = !definition.source.isEnabled ? "it is disabled" : connectsUnread ? nil : note
            // Once it has a rule, it counts as connected only when it has subscribed.
            if shown == .idle { shown = note == nil ? .connecting : .connected }
            return SourceStatus(
                id: definition.id, connectorID: definition.connectorID,
                status: stop == nil ? shown.rawValue : "stopped",
                reason: stop ?? status?.reason ?? note,
                received: status?.received ?? 0, dropped: status?.dropped ?? 0, lostSessions: status?.lostSessions ?? 0,
                rules: read[definition.id] ?? [])
        }
        return (loaded + unavailable).sorted { $0.id < $1.id }
    }
}
