import Buffers
package import RowQueue
import RuleEngine
import Synchronization
package import Windows

/// Which rule set a definition is from.
package struct RuleSetVersion: Sendable {
    /// 0 outside a cluster.
    let clusterID: UInt64
    let generation: UInt64

    package init(clusterID: UInt64, generation: UInt64) {
        self.clusterID = clusterID
        self.generation = generation
    }

    /// Reads the beginning of a ``StateChannel/definition``.
    init(_ input: inout StoredReader) { self.init(clusterID: input.integer(), generation: input.integer()) }
}

/// A stateful rule's way into the shared log. Shared by the shards; any thread.
package final class StateChannel: Sendable {
    /// Why inputs cannot be stored.
    package enum Obstacle: String, Sendable {
        case noQuorum = "the session log has no leader, no quorum or no disk space"
        case full = "its queue has reached state.max_queue_bytes; check whether its actions are blocked"
    }

    package let rule: StatefulRule
    package let name: StateName
    /// The metadata of the input queue: the rule set's version, and the rule.
    let definition: [UInt8]
    let isFull = Atomic(false)
    let log: SharedRowLog

    package init(_ rule: StatefulRule, version: RuleSetVersion, log: SharedRowLog) {
        self.rule = rule
        self.log = log
        name = StateName(ruleID: rule.compiled.id, fingerprint: rule.fingerprint)
        definition = OutputBuffer.encode { output in
            output.append(littleEndian: version.clusterID)
            output.append(littleEndian: version.generation)
            rule.append(to: output)
        }
    }

    /// Two atomic loads.
    package var obstacle: Obstacle? {
        let conditions = log.conditions
        // A set's literal would allocate for each message.
        if conditions.contains(.refusing) || conditions.contains(.overfull) { return .noQuorum }
        return isFull.load(ordering: .relaxed) ? .full : nil
    }

    /// Whether QoS 1 and 2 messages on the rule's topics are to be refused.
    package var refusesMessages: Bool { !rule.settings.skipsWhenUnavailable && obstacle != nil }

    /// Whether the log takes inputs, but not as fast as they come.
    package var holdsPublishers: Bool { log.conditions.contains(.behind) && !log.conditions.contains(.refusing) }
}
