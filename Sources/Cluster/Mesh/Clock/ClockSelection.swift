/// Decides the cluster time on one node, from its system clock and those of its peers. It reads no clock. [ADR-0031]
///
/// The time follows the clocks of a majority of the cores. Without such a majority it goes on by the monotonic clock, from the
/// node that saw one last. Every clock is given as its offset from this node's monotonic clock, in microseconds.
package struct ClockSelection {
    package struct Membership: Sendable {
        var name: NodeName
        /// Also those that are down, and this node if it is one.
        var cores: Set<NodeName>
        var hasOthers: Bool
        /// Its own time is that of another cluster, and it may not know all cores yet.
        var isJoining: Bool
    }

    /// Clocks that differ by no more agree.
    static let tolerance: Int64 = 1_000_000
    /// The node uses its system clock from when that is so close to the cluster time, until it is twice as far from it.
    private static let margin: Int64 = 25_000

    /// The cluster time; nil while it is the system clock, also when that is set.
    package var offset: Int64? { followsSystem ? nil : current }
    /// Grows whenever a majority confirms the time, and is passed on with the time: of two nodes, the one with the higher round
    /// has the better time. 0 for a time that nobody has confirmed.
    package private(set) var round: Int64 = 0
    private var current: Int64 = 0
    private var followsSystem = true

    package mutating func update(system: Int64, peers: [PeerClock.Sample], in membership: Membership) {
        guard membership.hasOthers || membership.isJoining else {
            round += 1
            return follow(system)
        }
        if membership.isJoining { round = 0 }
        let inherited = inherit(from: peers, name: membership.name)
        if membership.isJoining {
            if let inherited { move(to: inherited, system: system) }
            return
        }
        let clocks = Clocks(own: system, peers: peers, in: membership)
        // A sole core that hears nobody could not tell a correction from a fault.
        if !peers.isEmpty, let agreed = clocks.majority, inherited.map({ clocks.prefer(agreed, to: $0) }) ?? true {
            round += 1
            move(to: agreed, system: system)
        } else if let time = inherited ?? (peers.isEmpty ? nil : clocks.compromise) {
            move(to: time, system: system)
        } else {
            follow(system)
        }
    }

    /// Takes the highest round. The lower name decides a tie, so that no two nodes follow each other.
    /// - Returns: the time of the node that has it; nil if no node has a confirmed time.
    private mutating func inherit(from peers: [PeerClock.Sample], name: NodeName) -> OffsetRange? {
        var best = (round: round, name: name, time: current...current)
        for peer in peers where peer.round > best.round || peer.round == best.round && peer.name < best.name {
            best = (peer.round, peer.name, peer.cluster)
        }
        round = best.round
        return round > 0 ? best.time : nil
    }

    private mutating func follow(_ system: Int64) {
        current = system
        followsSystem = true
    }

    /// The error of a measurement does not move the time.
    private mutating func move(to time: OffsetRange, system: Int64) {
        let usesSystem = abs(current - system) <= ClusterClock.precision
        if time.widened(by: usesSystem ? 2 * Self.margin : Self.margin).contains(system) {
            current = system
        } else if !time.contains(current) {
            current = time.middle
        }
        followsSystem = false
    }
}

/// The system clocks of a node and of the peers that it hears.
private struct Clocks {
    /// In ascending order, like the next.
    private let all: [OffsetRange]
    private let cores: [OffsetRange]
    private let quorum: Int

    init(own: Int64, peers: [PeerClock.Sample], in membership: ClockSelection.Membership) {
        let clocks = (peers.map { (name: $0.name, time: $0.system) } + [(name: membership.name, time: own...own)])
            .sorted { $0.time.middle < $1.time.middle }
        all = clocks.map(\.time)
        cores = clocks.filter { membership.cores.contains($0.name) }.map(\.time)
        quorum = membership.cores.count / 2 + 1
    }

    /// The time on which most cores agree.
    var majority: OffsetRange? {
        guard let median = Self.median(of: cores) else { return nil }
        return cores.count { Self.agree($0, median) } >= quorum ? median : nil
    }

    /// For cores that can serve, and have disagreed since they started. Of two clocks it is the earlier, by which nothing that
    /// is stored expires early.
    var compromise: OffsetRange? { cores.count >= quorum ? Self.median(of: all) : nil }

    /// Replicants count here, so that one keeps a sole core from setting a wrong time.
    func prefer(_ time: OffsetRange, to present: OffsetRange) -> Bool {
        Self.agree(time, present) || all.count { Self.agree($0, time) } > all.count { Self.agree($0, present) }
    }

    private static func median(of sorted: [OffsetRange]) -> OffsetRange? {
        sorted.isEmpty ? nil : sorted[(sorted.count - 1) / 2]
    }

    private static func agree(_ one: OffsetRange, _ other: OffsetRange) -> Bool {
        abs(one.middle - other.middle) <= ClockSelection.tolerance
    }
}
