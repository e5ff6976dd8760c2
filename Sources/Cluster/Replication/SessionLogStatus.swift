import Consensus

/// A node's part in the session log, for operators.
package struct SessionLogStatus: Sendable {
    package enum Part: String, Sendable {
        /// It runs the machine without Raft.
        case lone
        case leader, follower
        /// Its store is being replaced by another core's.
        case copying
        /// A replicant, or a node that is joining.
        case none
    }

    package var part = Part.none
    /// The node that serves this one.
    package var leader: String?
    /// The cores that vote, as that leader says.
    package var voters: [String] = []
    /// Those of them that are down or copying.
    package var outdatedVoters: [String] = []
    /// The log entries in this node's store; nil without one.
    package var applied: UInt64?
    /// How many entries the store is behind what is known to be committed.
    package var lag: UInt64?
    package var unconfirmedBytes = 0
    /// Why the store or the Raft log does not work on this node.
    package var failure: String?
    /// See ``SessionMachine/digest``; only if it was asked for, and the store is current.
    package var digest: UInt64?
}

extension SessionService {
    /// Blocks for a turn of the log's thread.
    /// - Parameter withDigest: reads the whole state, and delays the log meanwhile.
    package func status(withDigest: Bool = false) -> SessionLogStatus {
        let served = client.served
        let announced = served?.announcement.sequence ?? 0
        let own = ask(milliseconds: withDigest ? 30_000 : 500) { loop in
            var status = SessionLogStatus()
            status.failure = loop.failure
            guard let replica = loop.replica, let log = loop.log else { return status }
            let applied = replica.isCurrent || replica.isCatchingUp ? replica.machine.position.sequence : 0
            status.part =
                loop.group == nil ? .lone : !replica.isCurrent ? .copying : loop.server == nil ? .follower : .leader
            (status.applied, status.lag) = (applied, max(log.head, announced, applied) - applied)
            if withDigest, replica.isCurrent { status.digest = replica.machine.digest }
            return status
        }
        var status = own ?? SessionLogStatus()
        (status.leader, status.voters) = (leaderName, served?.announcement.voters ?? [])
        status.outdatedVoters = served?.announcement.outdated ?? []
        status.unconfirmedBytes = client.unconfirmedBytes
        return status
    }

    package var leaderName: String? {
        switch client.served?.leader {
        case .local: name
        case .peer(let slot): peers.first { $0.slot == slot }?.name.text
        case nil: nil
        }
    }

}
