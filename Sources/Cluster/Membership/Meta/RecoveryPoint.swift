import Mesh

/// How far a core's session log reaches.
package struct SessionLogEnd: Hashable, Sendable {
    /// Raft's term of the last entry; 0 without a Raft log.
    package var term: UInt64
    /// The last entry.
    package var sequence: UInt64
    /// The last entry that is known to be committed. A later leader may have replaced those after it.
    package var committed: UInt64

    package init(term: UInt64, sequence: UInt64, committed: UInt64) {
        self.term = term
        self.sequence = sequence
        self.committed = committed
    }
}

/// The acknowledged data in a session store that a core shares with others.
package struct SharedSessions: Sendable {
    /// The last entry that has added any; 0 without such a store.
    package var lastDataSequence: UInt64
    /// Raft's term of the last entry in the core's log.
    package var term: UInt64

    package init(lastDataSequence: UInt64, term: UInt64) {
        self.lastDataSequence = lastDataSequence
        self.term = term
    }
}

/// What a core had when `cluster recover` made it the only one. An excluded core that has more would lose that by a join.
package struct RecoveryPoint: Hashable, Sendable {
    /// The epoch that the recovery began.
    package var epoch: UInt64
    package var sessions: SessionLogEnd
    /// See ``MetaState/changeCount``.
    package var changeCount: UInt64
    /// See ``MetaState/contentHash``.
    package var contentHash: UInt64

    /// How far the history of a core is known to be that of a recovered cluster.
    /// - Parameters:
    ///   - epoch: the core's. The state that it has applied since its start may not have that recovery yet.
    ///   - term: of the last entry in the core's session log.
    ///   - own: the recoveries in the core's history, the oldest first, like the next.
    /// - Returns: nil if the cluster has recorded no recovery that the core has missed.
    static func sharedHistory(epoch: UInt64, term: UInt64, own: [RecoveryPoint], cluster: [RecoveryPoint])
        -> (sequence: UInt64, changeCount: UInt64, missed: RecoveryPoint)?
    {
        let common = cluster.last { $0.epoch == epoch || own.contains($0) }?.epoch ?? 0
        guard let missed = cluster.first(where: { $0.epoch > common }) else { return nil }
        // Both sides were recovered, each without the other.
        if let fork = own.first(where: { $0.epoch > common }) {
            return (
                min(fork.sessions.committed, missed.sessions.committed), min(fork.changeCount, missed.changeCount),
                missed
            )
        }
        // The leader of the recovered core's last term had every entry that was committed until then. [Raft §5.4]
        let sequence = term <= missed.sessions.term ? missed.sessions.sequence : missed.sessions.committed
        return (sequence, missed.changeCount, missed)
    }
}

extension MetaState {
    /// Rises with each change of the rules, settings and tables.
    var changeCount: UInt64 { tables.values.reduce(rules.number &+ configurationVersion) { $0 &+ $1.version } }

    /// Of the rules, settings and tables. It tells two states apart that have had equally many changes.
    var contentHash: UInt64 {
        var sum = rules.hash
        for (key, value) in configuration { sum &+= metaHash(value.utf8, metaHash(key.utf8)) }
        for (name, table) in tables { sum &+= table.contentHash(seed: UInt64(name.rawValue)) }
        return sum
    }
}

extension MetaWriter {
    mutating func sessionLogEnd(_ end: SessionLogEnd) {
        for value in [end.term, end.sequence, end.committed] { number(value) }
    }

    mutating func recoveries(_ points: [RecoveryPoint]) {
        list(points) { writer, point in
            writer.number(point.epoch)
            writer.sessionLogEnd(point.sessions)
            writer.number(point.changeCount)
            writer.number(point.contentHash)
        }
    }
}

extension MetaReader {
    mutating func sessionLogEnd() throws(MetaFormatError) -> SessionLogEnd {
        SessionLogEnd(term: try number(), sequence: try number(), committed: try number())
    }

    mutating func recoveries() throws(MetaFormatError) -> [RecoveryPoint] {
        try list(limit: MetaLimits.recoveries) { reader throws(MetaFormatError) in
            RecoveryPoint(
                epoch: try reader.number(), sessions: try reader.sessionLogEnd(), changeCount: try reader.number(),
                contentHash: try reader.number())
        }
    }
}
