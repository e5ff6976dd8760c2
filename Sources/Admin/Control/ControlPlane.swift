package import Broker
package import Logging
package import Membership
import NodeConfig
package import RuleEngine
import Synchronization

/// Runs operations on this node, and on the other members. Every call blocks, so none is for a shard or an event loop.
package final class ControlPlane: Sendable {
    package let node: BrokerNode
    package let authenticator: APIAuthenticator
    package let rules: RuleDeployment
    let access: AccessDeployment
    let settings: SettingsDeployment
    let evacuation: Evacuation
    /// Nil on a standalone node.
    package let cluster: ClusterNode?
    let discovery: ClusterDiscovery?
    let monitor: MetricSampler
    let outcomes: OutcomeHistory
    let subscribers: SubscriberCensus
    let queues: QueueMonitor
    let audit: AuditLog
    package let history: any HistoryService
    let baselines = MetricBaselines()
    let listenerGate: ListenerGate
    private let queueAlarms = QueueAlarms()
    private let accessDrift = AccessDrift()
    private let denialInquiry = DenialInquiry()
    /// Asks the process to stop, as SIGTERM does.
    let terminate: @Sendable () -> Void
    let dataDirectory: String
    package let logger: Logger
    private let peers: PeerOperations?
    private let reloaders = Mutex<[@Sendable () -> [String]]>([])
    /// An absolute path; nil if the node has none.
    let configurationFile: String?

    /// - Throws: if `api_key.bootstrap_file` is invalid.
    init(
        _ configuration: BrokerConfiguration, file: String?, node: BrokerNode, rules: RuleDeployment,
        access: AccessDeployment, settings: SettingsDeployment, evacuation: Evacuation, cluster: ClusterNode?,
        discovery: ClusterDiscovery?, history: any HistoryService.Type, terminate: @escaping @Sendable () -> Void,
        logger: Logger
    ) throws(ControlError) {
        self.node = node
        self.rules = rules
        self.access = access
        self.settings = settings
        self.evacuation = evacuation
        self.cluster = cluster
        self.discovery = discovery
        self.terminate = terminate
        self.logger = logger
        configurationFile = file
        listenerGate = ListenerGate(runtime: node.runtime)
        dataDirectory = configuration.node.dataDirectory
        audit = AuditLog(
            dataDirectory: configuration.node.dataDirectory, node: node.name, files: node.files, time: node.runtime,
            logger: logger)
        authenticator = try APIAuthenticator(configuration.api, accounts: access.access.accounts, audit: audit)
        let outcomes = OutcomeHistory(node: node, rules: rules.active)
        self.outcomes = outcomes
        subscribers = SubscriberCensus(node: node)
        queues = QueueMonitor(node: node, queues: rules.active.runtime.queues)
        monitor = MetricSampler(node: node, rules: rules.active, access: access.access, outcomes: outcomes)
        self.history = history.init(
            node: node, rules: rules, cluster: cluster, dataDirectory: configuration.node.dataDirectory, logger: logger)
        peers = cluster.map(PeerOperations.init)
    }

    /// Call it once the broker has started.
    package func start() throws(ControlError) {
        try history.start(self)
        try rules.coverage.start()
        if node.hasThreads {
            monitor.start()
            queueAlarms.start(self)
        }
        peers?.serve(self)
        guard cluster != nil else { return }
        listenerGate.start(self)
        guard node.hasThreads else { return }
        accessDrift.start(self)
        denialInquiry.start(self)
    }

    /// Waits for the operations that other nodes have asked for.
    package func stop() {
        monitor.stop()
        queueAlarms.stop()
        listenerGate.stop()
        accessDrift.stop()
        denialInquiry.stop()
        history.stop { peers?.stop() }
        rules.coverage.stop()
    }

    package var nodeName: String { node.name }
    package var version: String { node.version }
    var role: String { cluster.map { "\($0.options.role)" } ?? "core" }

    /// Subscribes to a filter until the result is released.
    package func tail(_ filter: String, as caller: Caller) throws -> MessageTail {
        try Permission.administer.check(caller)
        guard MessageTail.isValid(filter: filter) else {
            throw ControlError(.invalid, "\"\(filter)\" is not a valid topic filter")
        }
        defer { audit.record("tail", filter, by: caller, failure: nil) }
        return try MessageTail(node, filter: filter)
    }

    /// The tables, schemas and formats of the active rules. A caller who may not see payloads gets none of them.
    package func resources(for caller: Caller) -> RuleResources {
        caller.seesPayloads ? rules.resources : RuleResources()
    }

    /// Nil if there is nothing to decode for the caller.
    package func payloadViewer(for caller: Caller) -> PayloadViewer? {
        PayloadViewer(resources(for: caller).payloads, births: CurrentBirths(node))
    }

    package var readiness: Readiness { Readiness(node, rules, evacuation, discovery) }

    /// Checks the caller's permission, runs the operation on this node, and audits a change.
    package func run<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, as caller: Caller
    ) throws(ControlError) -> Response {
        let result = Result<Response, any Error> {
            try operation.permission.check(caller)
            return try operation.body(self, caller, request)
        }.mapError { ControlError($0) }
        if let target = operation.audit?(request) {
            let failure: ControlError? = if case .failure(let error) = result { error } else { nil }
            audit.record(operation.name, target, by: caller, failure: failure)
        }
        return try operation.visible(result, to: caller).get()
    }

    /// Reads the rule files again, for the file watcher and SIGHUP.
    package func reloadRules(because reason: String) -> RuleLoadReport {
        let report = rules.load()
        audit.record(
            RuleOperations.reload.name, "", by: .local(reason),
            failure: report.isActive ? nil : ControlError(.rejected, ""))
        return report
    }

    /// Adds to what SIGHUP and `access reload` read again.
    /// - Parameter reload: returns one sentence per problem.
    package func onReload(_ reload: @escaping @Sendable () -> [String]) { reloaders.withLock { $0.append(reload) } }

    package var certificateAlarms: CertificateAlarms { node.certificateAlarms }

    /// Reads the files of access control and of the API again. Whatever cannot be read stays as it was.
    /// - Returns: one sentence per problem.
    package func reloadCredentials() -> [String] {
        node.reloadAccess() + authenticator.reloadKeyFile() + reloaders.withLock { $0 }.flatMap { $0() }
    }

    // MARK: The whole cluster

    /// This node and the other members, also those that are down; sorted.
    package var members: [String] { (cluster?.others ?? []).union([node.name]).sorted() }
    var others: [String] { members.filter { $0 != node.name } }

    /// Runs an operation on several nodes at once.
    /// - Parameters:
    ///   - nodes: nil for all members.
    ///   - meanwhile: runs while the other nodes are answering.
    package func gather<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, as caller: Caller,
        on nodes: [String]? = nil, meanwhile: () -> Void = {}
    ) throws(ControlError) -> Gathered<Response> {
        try operation.permission.check(caller)
        let nodes = nodes ?? members
        let others = nodes.filter { $0 != node.name }
        let remote =
            others.isEmpty ? nil : peers?.send(operation, try ControlJSON.encode(request), as: caller, to: others)
        var results: [String: Result<Response, ControlError>] = [:]
        if others.count < nodes.count {
            results[node.name] = Result { () throws(ControlError) in try run(operation, request, as: caller) }
        }
        meanwhile()
        for (name, result) in remote?() ?? [:] {
            let response = Result { () throws(ControlError) in
                try ControlJSON.decode(Response.self, from: result.get())
            }
            // A node of an earlier version may redact less.
            results[name] = operation.visible(response, to: caller)
        }
        return Gathered(results)
    }

    /// Runs an operation on one member.
    package func run<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, as caller: Caller, on name: String
    ) throws(ControlError) -> Response {
        guard members.contains(name) else { throw ControlError(.notFound, "there is no node \"\(name)\"") }
        return try gather(operation, request, as: caller, on: [name]).requiringAnswer().answers[0].value
    }
}

/// What several nodes have answered to one request, by node name.
package struct Gathered<Value: ControlMessage>: ControlMessage {
    package struct Answer: ControlMessage {
        package var node: String
        package var value: Value
    }

    package struct Failure: ControlMessage {
        package var node: String
        package var error: ControlError
    }

    package var answers: [Answer] = []
    package var failures: [Failure] = []

    init(_ results: [String: Result<Value, ControlError>]) {
        for (node, result) in results.sorted(by: { $0.key < $1.key }) {
            switch result {
            case .success(let value): answers.append(Answer(node: node, value: value))
            case .failure(let error): failures.append(Failure(node: node, error: error))
            }
        }
    }

    package var values: [Value] { answers.map(\.value) }

    /// The nodes whose part is unknown. One that does not have the object has answered.
    package var missingNodes: [String] { failures.filter { $0.error.kind != .notFound }.map(\.node) }

    /// - Throws: if no node has an answer. It is "not found" only if every node says so.
    package func requiringAnswer() throws(ControlError) -> Self {
        guard answers.isEmpty else { return self }
        throw (failures.first { $0.error.kind != .notFound } ?? failures.first)?.error
            ?? ControlError(.notFound, "Not Found.")
    }
}
