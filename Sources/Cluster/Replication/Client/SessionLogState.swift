import RowQueue

/// What a node can do with the session log at the moment.
package struct SessionLogState: OptionSet, Sendable {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }

    /// A leader serves this node.
    package static let served = SessionLogState(rawValue: 1 << 0)
    /// No leader has served it, or confirmed anything, for ``SessionLogClient/timeout``.
    package static let unavailable = SessionLogState(rawValue: 1 << 1)
    package static let diskFull = SessionLogState(rawValue: 1 << 2)
    /// So much is unconfirmed that publishers should wait.
    package static let behind = SessionLogState(rawValue: 1 << 3)
    /// Even messages of the broker itself are refused.
    package static let overfull = SessionLogState(rawValue: 1 << 4)
    /// The node does not know all filters of persistent sessions, so QoS 1 and 2 messages wait or go to the log.
    package static let lacksFilters = SessionLogState(rawValue: 1 << 5)
    /// Sessions of an earlier version are being imported. Persistent clients and their publishers wait.
    package static let upgrading = SessionLogState(rawValue: 1 << 6)
    /// The cluster has other nodes.
    package static let hasPeers = SessionLogState(rawValue: 1 << 7)
    /// The cluster has two or more cores.
    package static let replicated = SessionLogState(rawValue: 1 << 8)

    /// The cluster has two or more cores, but only one of them votes in the log, so only its disk has the sessions.
    package static let singleCopy = SessionLogState(rawValue: 1 << 9)
    /// No leader serves this node, and one may serve others, so its filters may be outdated. Publishers wait.
    package static let unverified = SessionLogState(rawValue: 1 << 10)
    /// The log is unavailable here, although it serves other nodes.
    package static let cutOff = SessionLogState(rawValue: 1 << 11)
    /// See ``ClusterView/isDiscovering``, like the next.
    package static let discovering = SessionLogState(rawValue: 1 << 12)
    package static let joining = SessionLogState(rawValue: 1 << 13)
    /// This core's store has not caught up with the leader's since it started or was copied, or the core does not vote yet.
    package static let catchingUp = SessionLogState(rawValue: 1 << 14)
    /// The log is unavailable here, and no node in reach has a leader. One may serve others, and add filters.
    package static let unverifiable = SessionLogState(rawValue: 1 << 24)

    /// Whether the node is served, and whether it has peers.
    package var service: SessionLogState { intersection([.served, .hasPeers]) }
    package var refusesWrites: Bool { !isDisjoint(with: [.unavailable, .diskFull]) }
    /// Publishers of stored messages should wait. In another module, the set's literal would allocate.
    package var delaysWrites: Bool { !isDisjoint(with: [.behind, .lacksFilters]) && !refusesWrites }

    var rowConditions: SharedRowLog.Conditions {
        let all: [(SharedRowLog.Conditions, Bool)] = [
            (.replicated, contains(.replicated)), (.hasPeers, contains(.hasPeers)), (.served, contains(.served)),
            (.refusing, refusesWrites), (.behind, contains(.behind)), (.overfull, contains(.overfull)),
            (.catchingUp, contains(.catchingUp)),
        ]
        return all.reduce([]) { $1.1 ? $0.union($1.0) : $0 }
    }
}
