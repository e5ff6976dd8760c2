/// A feature level numbers the features that a version has. A cluster uses only those that all of its members have.
package enum ClusterFeatures {
    package static let level: UInt32 = 10
    /// Version 0.5 has this level, and its features are used without a check. A node links to no node below this level,
    /// and a leader raises a new or stored cluster to it.
    package static let oldestSupported: UInt32 = 9
    /// From this level on, the history of the rules is bounded in bytes too. Stored entries may be from before it.
    package static let boundedHistory: UInt32 = 7
    /// Filters have the scope `cluster` by default, and an alert without a key tells a client's topics apart.
    package static let stateDefaults: UInt32 = 10
    /// The session log has the room of the sessions' queues.
    package static let queueBudget: UInt32 = 10
}
