/// The feature levels. A cluster uses only the features that all of its members have.
package enum ClusterFeatures {
    /// The level of this version.
    package static let level: UInt32 = 10
    /// The level of version 0.5, whose features this version uses without asking. It links to no node below this level, and
    /// a leader raises a new or stored cluster to it.
    package static let oldestSupported: UInt32 = 9
    /// From this level on, the history of the rules is bounded in bytes too. Stored entries may be from before it.
    package static let boundedHistory: UInt32 = 7
    /// Filters have the scope `cluster` by default, and an alert without a key tells a client's topics apart.
    package static let stateDefaults: UInt32 = 10
}
