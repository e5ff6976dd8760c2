/// The mode says whether the session log's leader serves a node, and what the node may have missed otherwise. [ADR-0036]
///
/// The log is *unavailable* once it has confirmed nothing for ``ClusterTimeouts/sessionLog``. Only a leader that serves the
/// node ends that.
package enum SessionLogMode: UInt8, CaseIterable, Sendable {
    /// A leader serves the node.
    case served
    /// No leader serves the node, and none can have added filters meanwhile. A node starts in this mode.
    case waiting
    /// No leader serves the node, but one may serve others, so its filters may be outdated.
    case unverified
    /// The log is unavailable, although the node hears from its leader.
    case stalled
    /// The log is unavailable, and the node has no peers to ask.
    case down
    /// The log is unavailable, and no node in reach has a leader. One may still serve others, and add filters.
    case leaderless
    /// The log is unavailable, and other nodes have just begun to report a leader.
    case bypassed
    /// The log is unavailable, and other nodes have had a leader for longer than an election takes.
    case cutOff

    /// - Parameters:
    ///   - isOverdue: The log has confirmed nothing for too long.
    ///   - peers: The other nodes have reported this. It is nil if there are none.
    init(isServed: Bool, isOverdue: Bool, peers: LeaderProbe.Finding?) {
        self =
            switch (isServed, isOverdue, peers) {
            case (true, false, _): .served
            case (true, true, _): .stalled
            case (false, false, nil), (false, false, .noLeader): .waiting
            case (false, false, _): .unverified
            case (false, true, nil): .down
            case (false, true, .noLeader), (false, true, .unknown): .leaderless
            case (false, true, .newLeader): .bypassed
            case (false, true, .lastingLeader): .cutOff
            }
    }

    /// A node asks its peers only after it has lost its leader, and their answers take time, so it reaches the
    /// modes that rest on answers in steps.
    func mayBecome(_ next: SessionLogMode) -> Bool {
        switch next {
        case .served, .stalled, .down, .leaderless: true
        case .waiting, .unverified: self == .served || self == .waiting || self == .unverified
        case .bypassed: self == .waiting || self == .unverified || self == .leaderless || self == .bypassed
        case .cutOff: self == .unverified || self == .bypassed || self == .cutOff
        }
    }
}
