/// What can be asked of, and done to, a log whose node does not run.
package enum RaftDirectory {
    package struct Inspection: Sendable, Equatable {
        /// The highest this member has seen.
        package var term: UInt64
        /// Of the survivors of a lost majority, the one with the highest (``lastTerm``, ``lastIndex``) knows most.
        package var lastTerm: UInt64
        package var lastIndex: UInt64
        package var snapshotIndex: UInt64
        /// As of the log's end.
        package var members: [ConsensusMember]
    }

    package static func inspect(_ configuration: RaftConfiguration) throws(ConsensusStartError) -> Inspection {
        let member = try read(configuration)
        return Inspection(
            term: member.ballot.term, lastTerm: member.log.lastTerm, lastIndex: member.log.lastIndex,
            snapshotIndex: member.log.snapshot.index, members: member.log.membership.members)
    }

    /// Gives a machine the snapshot and all entries, committed or not, as a recovery would.
    package static func replay(_ configuration: RaftConfiguration, into machine: any StateMachine)
        throws(ConsensusStartError)
    {
        let member = try read(configuration)
        var applier = Applier(machine)
        do throws(Applier.Failure) {
            if let snapshot = member.snapshot { try applier.restore(snapshot) }
            while applier.index < member.log.lastIndex { _ = try applier.applyNext(member.log[applier.index + 1]) }
        } catch { throw ConsensusStartError(.unusable, error.reason) }
    }

    private static func read(_ configuration: RaftConfiguration) throws(ConsensusStartError) -> StoredMember {
        guard configuration.files.exists(configuration.raftFolder) else { return StoredMember() }
        let (member, wal) = try StoredMember.open(configuration)
        wal.close()
        return member
    }

    /// Makes these the members, after the majority is permanently lost. Do it on one survivor only. All others must join
    /// again under new identities, because their logs would elect a leader of their own: raise the identity's epoch too.
    package static func recover(_ configuration: RaftConfiguration, members: [ConsensusMember])
        throws(ConsensusStartError)
    {
        var (member, wal) = try StoredMember.open(configuration)
        defer { wal.close() }
        guard member.log.lastIndex > 0 else {
            throw ConsensusStartError(.unusable, "\(configuration.raftFolder) contains no Raft log to recover")
        }
        try member.appoint(members, in: wal)
    }
}
