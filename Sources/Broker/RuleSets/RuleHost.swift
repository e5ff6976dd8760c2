import Buffers
package import Dispatcher
package import Logging
package import NodeConfig
package import RowQueue
package import RuleState

/// What a node offers to the code that installs its rules, sinks and sources. Any thread.
package struct RuleHost: Sendable {
    package let activator: RuleActivator
    package let queues: RowQueues
    package let state: StateService
    package let certificateAlarms: CertificateAlarms
    private let services: NodeServices
    private let distributor: RuleDistributor
    private let alarms: AlarmTable
    private let sourceLog: SharedRowLog?

    package init(_ broker: BrokerNode) {
        let node = broker.core
        activator = RuleActivator(node)
        queues = node.queues
        state = node.state
        certificateAlarms = node.certificateAlarms
        services = node.services
        distributor = node.rules
        alarms = node.alarms
        sourceLog = node.sourceLog
    }

    package var maxPacketSize: Int { services.maxPacketSize.load(ordering: .relaxed) }

    /// Applies the dead letters' limits, and connects the queues to the node's alarms. Call it once.
    package func supervise(deadLetters limits: DeadLetterSettings) {
        DeadLetterOutlets.apply(limits, to: queues.deadLetters, alarms: alarms)
        queues.observeAlarms(SinkAlarms(alarms).update)
    }

    /// Publishes the sinks' replies and dead letters.
    package var publisher: MessagePublisher { SinkPublisher.make(for: distributor) }

    /// - Parameter nodeInstance: tells a node without a cluster from others.
    package func makeSourceHost(sinks: SinkRuntime, nodeInstance: UInt32, logger: Logger) -> any SourceHost {
        SourceRouter(
            rules: distributor, sinks: sinks, reporter: SourceReporter(alarms, runtime: queues.runtime, logger: logger),
            log: sourceLog, nodeInstance: nodeInstance, reads: queues.runtime.makeQueue("sources"), logger: logger)
    }

    /// Makes the counters include every message that was acknowledged before the call. Blocks for a tick of each shard.
    package func settle() { distributor.settle() }

    /// By source id, the enabled rules that read the source.
    package var readers: [String: [String]] { distributor.active.bySource.mapValues { $0.map(\.id) } }

    /// By rule, what a trace record has for its SQL.
    package var sqlVersions: [String: String] {
        Dictionary(distributor.active.rules.map { ($0.id, $0.sqlVersion) }) { $1 }
    }

    /// In the order of the files, without the rules that the node cannot compile.
    package var ruleStatuses: [RuleStatus] {
        distributor.active.rules.filter { $0.loadError == nil }.map(RuleStatus.init)
    }

    /// The declarations, the validations and the transformations, in this order.
    package var checkStatuses: [CheckStatus] { distributor.active.checks.map(CheckStatus.init) }
}
