import Synchronization

/// What a node can promise its clients. Of several conditions that hold, the first is the node's state. It decides
/// readiness, CONNECT, and whether the node publishes for the operator and for offline clients. [ADR-0036]
package enum NodeState: String, CaseIterable, Comparable, Sendable {
    /// It waits briefly for the other nodes, and accepts no connection yet.
    case starting
    /// Its cluster has removed it, or was recovered without it.
    case excluded
    /// It has an empty data directory, and has neither found its cluster nor founded one.
    case discovering
    /// It has not applied its cluster's rules, users and settings yet.
    case joining
    /// The session log serves other nodes, and not this one.
    case cutOff = "cut_off"
    /// It has not received all retained messages yet.
    case syncing
    case diskFailed = "disk_failed"
    case left
    /// It has a fault that other nodes do not have, and leaves its clients to them.
    case unfit
    case draining
    /// `rules.require_valid` is set, and its rule files have been invalid since the start.
    case invalidRules = "invalid_rules"
    /// It has reached no other member since the start, or has lost so many cores that they may be serving without it.
    case isolated
    /// It is importing its own sessions into the session log.
    case importing
    /// A core whose session store is behind, or that does not vote yet.
    case catchingUp = "catching_up"
    /// It refuses what needs the session log. It stays ready, because all nodes may be in this state at once.
    case noQuorum = "no_quorum"
    /// The same while the session log refuses writes because the cores' disks are full.
    case noSpace = "no_space"
    case serving

    /// What happens to a CONNECT. A drain's redirection comes before it.
    package enum Admission: Sendable { case accept, wait, refuse }

    package var isReady: Bool { self >= .noQuorum }

    package var admission: Admission {
        switch self {
        case .excluded, .discovering, .cutOff, .unfit: .refuse
        case .starting, .joining, .syncing: .wait
        default: .accept
        }
    }

    /// It cannot serve clients as a part of its cluster, so `cluster.close_listeners` applies.
    package var isOutsideCluster: Bool { [.discovering, .cutOff, .excluded, .left, .unfit].contains(self) }

    package static func < (left: NodeState, right: NodeState) -> Bool { left.rank < right.rank }

    fileprivate var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
}

/// The conditions that hold for a node's broker, each set by its owner. Thread-safe.
package final class NodeConditions: Sendable {
    private static let states = NodeState.allCases

    /// It counts as ``NodeState/noQuorum`` while the thread that owns that condition is blocked.
    private static let stalled: UInt32 = 1 << 31

    private let bits = Atomic<UInt32>(1 << NodeState.serving.rank)

    /// One atomic load.
    package var state: NodeState { Self.states[reported.trailingZeroBitCount] }

    private var reported: UInt32 {
        let bits = bits.load(ordering: .acquiring)
        return bits & Self.stalled == 0 ? bits : bits | 1 << NodeState.noQuorum.rank
    }

    /// Whether the session log's thread waits for a stalled disk, and so cannot tell that the log is unavailable.
    package func setStalled(_ isStalled: Bool) {
        if isStalled {
            bits.bitwiseOr(Self.stalled, ordering: .releasing)
        } else {
            bits.bitwiseAnd(~Self.stalled, ordering: .releasing)
        }
    }

    /// In order, and with ``NodeState/serving`` last.
    package var all: [NodeState] {
        let bits = reported
        return Self.states.filter { bits & 1 << $0.rank != 0 }
    }

    func holds(_ condition: NodeState) -> Bool { bits.load(ordering: .acquiring) & 1 << condition.rank != 0 }

    /// The node may lack its rules, or the subscriptions of other nodes and of its stored sessions.
    var isStartingUp: Bool { holds(.starting) || holds(.discovering) || holds(.joining) || holds(.syncing) }

    /// Changes the conditions in one step.
    func set(_ changes: KeyValuePairs<NodeState, Bool>) {
        var (mask, value): (UInt32, UInt32) = (0, 0)
        for (condition, holds) in changes {
            assert(condition != .serving, "Serving is the absence of other conditions.")
            mask |= 1 << condition.rank
            if holds { value |= 1 << condition.rank }
        }
        var current = bits.load(ordering: .relaxed)
        while case (false, let seen) = bits.compareExchange(
            expected: current, desired: current & ~mask | value, ordering: .acquiringAndReleasing)
        { current = seen }
    }
}
