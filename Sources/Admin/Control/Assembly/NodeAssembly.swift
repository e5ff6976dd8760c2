package import Access
import AccessBackends
package import Broker
import Buffers
package import ConfigSchema
package import Logging
import Membership
package import NodeConfig

/// What runs around a broker: its rules, access control, settings, drains and control plane, joined to its cluster.
/// `sluice start` adds signals, servers and the file watcher; the simulation runs it as it is. [ADR-0035]
///
/// The methods block, and are called in the order in which they stand here.
package struct NodeAssembly: Sendable {
    package let node: BrokerNode
    /// Nil for a standalone node.
    package let cluster: RunningCluster?
    package let rules: RuleDeployment
    package let settings: SettingsDeployment
    package let evacuation: Evacuation
    package let plane: ControlPlane
    private let access: AccessDeployment
    private let drainTimeout: Duration
    /// Blocks until the cluster's settings, users and rules are active here.
    private let applyClusterState: @Sendable () -> Void
    private let logger: Logger

    /// - Parameters:
    ///   - file: the configuration's, an absolute path; nil if there is none.
    ///   - terminate: asks the process to stop, as SIGTERM does.
    package init(
        _ configuration: BrokerConfiguration, file: String?, environment: Environment, node: BrokerNode,
        access control: AccessControl, cluster: RunningCluster?, ruleOptions: RuleDeployment.Options,
        history: any HistoryService.Type, terminate: @escaping @Sendable () -> Void, logger: Logger
    ) throws(ControlError) {
        let member = cluster?.node
        var ruleOptions = ruleOptions
        ruleOptions.secrets = control.secretTable
        let rules = try RuleDeployment(
            node: node, options: ruleOptions, environment: environment, store: member?.store, logger: logger)
        let access = AccessDeployment(
            node: node, access: control, store: member?.store, identity: { member?.identity },
            secretsChanged: { rules.secretsChanged() }, logger: logger)
        member?.guardData { access.holdings(joining: $0) }
        let settings = SettingsDeployment(
            configuration, node: node, store: member?.store, memberID: { member?.identity.id ?? 0 },
            load: { BrokerConfiguration.load(file: file, environment: environment, shared: $0, catalogue: .full) },
            logger: logger)
        applyClusterState = {
            settings.applyClusterState()
            access.applyClusterState()
            rules.applyClusterState()
        }
        member?.applyOnJoin(applyClusterState)
        // Before the listeners open: a drained node accepts no clients.
        evacuation = Evacuation(
            node, cluster: member, dataDirectory: configuration.node.dataDirectory,
            hasLeft: cluster?.discovery?.isEnabled == false, closesListeners: configuration.cluster.closesListeners,
            undelivered: { rules.active.undelivered.inMemory }, logger: logger)
        plane = try ControlPlane(
            configuration, file: file, node: node, rules: rules, access: access, settings: settings,
            evacuation: evacuation, cluster: member, discovery: cluster?.discovery, history: history,
            terminate: terminate, logger: logger
        )
        (self.node, self.cluster, self.rules, self.access, self.settings) = (node, cluster, rules, access, settings)
        drainTimeout = configuration.drainTimeout
        self.logger = logger
    }

    /// Opens the cluster, and applies its last known state. The caller then loads the rules and starts the broker.
    package func followCluster() throws(RunningCluster.Failure) {
        rules.followCluster()
        try cluster?.open()
        access.followCluster()
        settings.followCluster()
    }

    /// Once the broker runs.
    package func startControl() throws(ControlError) {
        evacuation.start()
        try plane.start()
        cluster?.watchFitness(of: plane)
    }

    /// Waits a few seconds for the other nodes and the sessions. The caller then accepts clients.
    package func awaitService() {
        cluster?.discover()
        cluster?.awaitMembers(for: node, logger: logger)
        // The node has started with the state on its disk. Clients must not meet rules or bans that the cluster has replaced.
        if cluster?.node.isCurrent == true { applyClusterState() }
        node.logIdentityWarnings()
        // A node that is joining or was removed may never get a leader.
        node.awaitSessions(milliseconds: cluster?.leaderTimeout ?? 60_000)
        cluster?.awaitCatchUp(of: node)
        plane.history.resumeReplays(plane)
    }

    /// Hands over the clients and their data, and leaves the links. The caller then stops the broker.
    /// - Parameter stopCommands: ends the sources of commands, and waits for those that run.
    package func stop(stopCommands: () -> Void) {
        // Before the subscribers of replays are disconnected.
        plane.history.interruptReplays()
        evacuation.handOver(until: node.runtime.now + Int64(drainTimeout / .milliseconds(1)))
        evacuation.stop()
        cluster?.node.endWaiting()
        stopCommands()
        plane.stop()
        if cluster != nil || plane.history.uploadsArchives { node.closeClients() }
        // A node that does not wait for its clients still hands over the rows of its last second.
        plane.history.stopArchives(handingOverUntil: .now + max(drainTimeout, .seconds(5)))
        cluster?.node.leaveUntilNextStart()
        cluster?.stop()
        access.stop()
    }
}
