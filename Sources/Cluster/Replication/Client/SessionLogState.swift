import RowQueue

/// The state says what a node can do with the session log at the moment. Its eight fields take a byte each, so one
/// atomic load reads it.
package struct SessionLogState: Equatable, Sendable {
    package enum Cores: UInt8, Sendable {
        case one
        /// The cluster has several cores, but only one of them votes in the log, so only its disk has the sessions.
        case oneVoter
        case several
    }

    /// The first two cases mirror ``ClusterView/isDiscovering`` and ``ClusterView/isJoining``.
    package enum Entry: UInt8, Sendable { case discovering, joining, complete }

    /// The leader sends each node the filters of the persistent sessions.
    enum Filters: UInt8 {
        case missing
        /// Sessions of an earlier version are being imported. Persistent clients and their publishers wait.
        case importing
        case received
    }

    /// The backlog consists of the node's batches that the log has not confirmed.
    enum Backlog: UInt8 {
        case short
        /// Publishers should wait.
        case long
        /// Even messages of the broker itself are refused.
        case overfull
    }

    package var mode = SessionLogMode.waiting
    package var entry = Entry.complete
    package var cores = Cores.one
    /// While a member is removed, `hasPeers` and `cores` may change in either order.
    package var hasPeers = false
    /// This core's store has not caught up with the leader's since it started or was copied, or the core does not vote yet.
    package var isCatchingUp = false
    package var isDiskFull = false
    var filters = Filters.missing
    var backlog = Backlog.short

    /// The node hears from a leader that has accepted it.
    package var isServed: Bool { mode == .served || mode == .stalled }
    /// The outcome of the unconfirmed batches counts as unknown.
    package var isUnavailable: Bool { mode != .served && mode != .waiting && mode != .unverified }
    /// A leader may serve other nodes, which the node expects to find out soon. Publishers wait.
    package var isUnverified: Bool { mode == .unverified || mode == .bypassed }
    /// Other nodes may have taken over this node's sessions.
    package var mayBeFenced: Bool { isUnverified || mode == .cutOff }
    package var isReplicated: Bool { cores != .one }
    package var isUpgrading: Bool { filters == .importing }
    /// The node may not know all filters, so QoS 1 and 2 messages wait or go to the log.
    package var lacksFilters: Bool { filters != .received || mayBeFenced }
    package var isBehind: Bool { backlog != .short }
    package var isOverfull: Bool { backlog == .overfull }
    package var refusesWrites: Bool { isUnavailable || isDiskFull }
    package var acceptsWrites: Bool { mode == .served && !isDiskFull }
    /// Publishers of stored messages should wait.
    package var delaysWrites: Bool { (isBehind || lacksFilters) && !refusesWrites }

    var bits: UInt64 { unsafeBitCast(self, to: UInt64.self) }

    var rowConditions: SharedRowLog.Conditions {
        let all: [(SharedRowLog.Conditions, Bool)] = [
            (.replicated, isReplicated), (.hasPeers, hasPeers), (.served, isServed), (.refusing, refusesWrites),
            (.behind, isBehind), (.overfull, isOverfull), (.catchingUp, isCatchingUp),
        ]
        return all.reduce([]) { $1.1 ? $0.union($1.0) : $0 }
    }
}
