import Mesh
package import NodeConfig
import Storage

extension NodeOptions {
    /// The node that a configuration file describes.
    package init(_ configuration: BrokerConfiguration, version: String, environment: [String: String]) {
        self.init(version: version, shards: configuration.node.shards ?? Self.cores)
        name = configuration.node.name
        isReplicant = configuration.node.role == .replicant
        wakeupWindow = configuration.node.wakeupWindow
        commitWindow = configuration.cluster.commitWindow
        timeouts = ClusterTimeouts(configuration.cluster.failureTimeout)
        listeners = configuration.listeners
        mqtt = configuration.mqtt
        ignoresSystemTopics = configuration.rules.ignoresSysMessages
        heartbeatInterval = configuration.sysTopics.heartbeatInterval
        systemMessageInterval = configuration.sysTopics.messageInterval
        ruleEnvironment = Self.ruleEnvironment(environment)
        alarm = configuration.alarm
        queues = configuration.queues
        if let durability = Durability(rawValue: configuration.durability.rawValue), durability != .none {
            var storage = StorageOptions(directory: configuration.node.dataDirectory + "/store")
            storage.durability = durability
            self.storage = storage
        }
        if storage != nil || configuration.isClustered {
            sessionDirectory = configuration.node.dataDirectory + "/sessions"
        } else {
            temporaryDirectory = configuration.node.dataDirectory + "/rule-state"
        }
    }

    /// Processors that this process may run on, or as much time of theirs as its container gets.
    private static var cores: Int { min(32, ProcessLimits.current.processors) }

    /// What `getenv('X')` finds: `EMQXVAR_X`, then `SLUICEVAR_X`.
    package static func ruleEnvironment(_ environment: [String: String]) -> [String: String] {
        var visible: [String: String] = [:]
        for prefix in ["SLUICEVAR_", "EMQXVAR_"] {
            for (name, value) in environment where name.hasPrefix(prefix) {
                visible[String(name.dropFirst(prefix.count))] = value
            }
        }
        return visible
    }
}
