package import RowQueue
package import RuleEngine
package import Windows

/// What the state worker knows of a node's rules.
package struct StateRuleSet: Sendable {
    let version: RuleSetVersion
    /// Those of the enabled rules.
    let channels: [StateName: StateChannel]
    /// The ids of the rules that this node cannot run. Their state is left alone.
    package var broken: Set<String> = []
    package var resources = RuleResources()
    /// What `getenv` sees.
    package var environment: [String: String] = [:]

    package init(_ channels: [StateChannel], version: RuleSetVersion) {
        self.version = version
        self.channels = Dictionary(channels.map { ($0.name, $0) }) { first, _ in first }
    }

    package func has(_ state: StateName) -> Bool { channels[state] != nil }

    /// Whether a state that none of the rules has belongs to the past, and not to rules that this node lacks.
    /// - Parameter clusterID: that of the log.
    func hasEnded(_ state: StateName, definedIn defined: RuleSetVersion, clusterID: UInt64) -> Bool {
        guard version.clusterID == clusterID, !broken.contains(state.ruleID) else { return false }
        return clusterID == 0 || defined.clusterID != clusterID || defined.generation <= version.generation
    }
}

/// What has become of a command to forget a key.
package enum ForgetOutcome: Sendable {
    case forgotten, unknownKey
    /// This node does not lead, or the state is disabled, unreadable or being loaded.
    case notRunning
    /// The log has not confirmed the change in time. It may have been stored.
    case unconfirmed
}

/// A rule's state on the leader.
package struct StateStatus: Sendable {
    /// Nil while it is being loaded, and for a rule that is not active.
    package var report: StateReport?
    /// Of the inputs that the operator has not taken.
    package var queuedBytes = 0
    /// Of the results that wait for the actions.
    package var resultBytes = 0
    /// The earlier versions of the rule that have not drained yet.
    package var draining = 0
    /// Why the state cannot be read.
    package var problem: String?
}
