/// What nodes of a cluster can do together: the lowest level of its members counts.
package enum ClusterFeatures {
    /// Of this version.
    package static let level: UInt32 = 10
    /// The level of version 0.4, the oldest that this version links to. Stored state may be at a lower level.
    package static let oldestSupported: UInt32 = 8
    /// The lowest level at which `cluster.feature_level` holds a node, here and in version 0.4. Such a node stops at a
    /// command of a higher level, so a cluster must keep working at this one.
    package static let lowestHeld: UInt32 = 7
    /// The state has API accounts, and rules that belong to the API.
    package static let managementAPI: UInt32 = 6
    /// The state has the authenticators and authorization sources of the API.
    package static let accessChains: UInt32 = 7
    /// Rule files may bring large tables, so the history of the rules is bounded in bytes too.
    package static let tables: UInt32 = 7
    /// The session log numbers QoS 2 flows, and ties rows and delayed messages to them.
    package static let flowCommands: UInt32 = 8
    /// A queue of rows may have several partitions, each with its own sender.
    package static let partitions: UInt32 = 8
    /// Nodes tell each other their `NodeFacts`.
    package static let facts: UInt32 = 8
    /// The state has the members' intents.
    package static let intents: UInt32 = 8
    /// The state has secrets, and nodes replace `${secret:…}` in rules.
    package static let secrets: UInt32 = 9
    /// Rules know `$events/message_queued`, and the session log records which messages have had it.
    package static let queuedEvents: UInt32 = 9
    /// Rule files and searches of the archive may have version 2.
    package static let ruleVersion2: UInt32 = 9
    /// Nodes number the batches that have QoS 1 or 2 messages, and resend them after an outage.
    package static let outages: UInt32 = 9
    /// Nodes know `topic_metrics`, and apply the keys of `/configs/global_zone` without a restart.
    package static let liveSettings: UInt32 = 9
    /// Filters have the scope `cluster` by default, and an alert without a key tells a client's topics apart.
    package static let stateDefaults: UInt32 = 10
}
