/// What it comes to when a node asks one core after another to be let in. Pure.
package struct JoinAttempt: Sendable {
    package enum Outcome: Sendable, Equatable {
        case accepted(MembershipReply.Cluster)
        /// Certainly not in: the node can go back to what it had.
        case refused(MetaFailure)
        /// The next one is to be asked.
        case open
    }

    private let name: String
    private let cores: Int
    private var failure = MetaFailure.refused(reason: "no core is reachable", next: "start one")
    /// Once an answer was lost the node may be in, whatever the next core says that has not heard of it.
    private var mayBeIn = false
    /// Those that are in another cluster by now.
    private var gone = 0

    /// - Parameter cores: how many are asked in a round.
    package init(name: String, cores: Int) {
        self.name = name
        self.cores = cores
    }

    /// - Parameter isCore: false for a node that was only discovered. It may be new, and so says nothing about the cluster.
    package mutating func take(_ reply: MembershipReply, isCore: Bool) -> Outcome {
        switch reply {
        case .accepted(let cluster): return .accepted(cluster)
        case .failed(let reason) where reason == .letInElsewhere(name): if isCore { gone += 1 }
        case .failed(let reason):
            if case .outcomeUnknown = reason { mayBeIn = true }
            guard mayBeIn else { return .refused(reason) }
            failure = reason
        case .leader: break
        }
        return .open
    }

    /// All have been asked.
    /// - Returns: why it makes no sense to ask them again.
    package mutating func endRound() -> MetaFailure? {
        defer { gone = 0 }
        return gone >= cores ? .letInElsewhere(name) : nil
    }

    /// When the time is over.
    package var unknown: MetaFailure {
        .outcomeUnknown(
            reason: failure.description, next: "the node keeps trying; sluice ctl cluster status shows its progress")
    }
}
