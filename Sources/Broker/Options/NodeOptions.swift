package import Mesh
package import NodeConfig
package import Replication
package import Storage

/// What a node is made of, in the form that the broker works with; made from the configuration file.
package struct NodeOptions: Sendable {
    package var name = BrokerConfiguration.defaults.node.name
    package var version: String
    package var isReplicant = false
    /// Threads that carry connections; at most 64 are used.
    package var shards: Int
    package var wakeupWindow = Duration.zero
    package var commitWindow = BrokerConfiguration.defaults.cluster.commitWindow
    package var timeouts = ClusterTimeouts.standard
    package var listeners: [ListenerOptions] = []
    package var mqtt = MQTTZone()
    package var ignoresSystemTopics = BrokerConfiguration.defaults.rules.ignoresSysMessages
    /// Milliseconds.
    package var heartbeatInterval = BrokerConfiguration.defaults.sysTopics.heartbeatInterval
    /// Milliseconds.
    package var systemMessageInterval = BrokerConfiguration.defaults.sysTopics.messageInterval
    package var alarm = AlarmOptions()
    package var queues = BrokerConfiguration.defaults.queues
    /// The node's own WAL, for retained messages and sink buffers; nil keeps them in memory.
    package var storage: StorageOptions?
    /// The folder of the session log; nil for one inside the WAL's. A node with neither has its sessions in memory.
    package var sessionDirectory: String?
    /// Where a node without a session log keeps its rules' state until it stops.
    package var temporaryDirectory: String?
    /// What `getenv()` in rules sees; names without their prefix.
    package var ruleEnvironment: [String: String] = [:]
    /// Returns the data in the node's own WAL that the session log has to import.
    package var importSources: @Sendable (DurableStore) -> [any ImportSource] = { _ in [] }

    package init(version: String, shards: Int) {
        self.version = version
        self.shards = shards
    }
}

package struct StorageOptions: Sendable {
    /// Made when it is not there; its parent must be.
    package var directory: String
    package var durability = Durability.fsync
    package var files: any FileOperations = SystemFiles()
    /// False for an ``EmbeddedBroker``, which does the work of the stores' and the session log's threads itself.
    var hasThreads = true

    package init(directory: String) { self.directory = directory }
}
