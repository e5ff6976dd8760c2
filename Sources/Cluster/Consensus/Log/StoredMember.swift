package import Storage

/// What a member finds on its disk when it starts.
package struct StoredMember {
    var ballot: Ballot
    package var log = RaftLog()
    package var snapshot: RaftSnapshot?

    package init(ballot: Ballot = Ballot(), snapshot: RaftSnapshot? = nil) {
        (self.ballot, self.snapshot) = (ballot, snapshot)
    }

    /// Creates the files if there are none.
    static func open(_ configuration: RaftConfiguration) throws(ConsensusStartError) -> (StoredMember, RaftWAL) {
        let folder = configuration.raftFolder
        var member = StoredMember()
        let wal: RaftWAL
        do throws(StorageError) {
            try configuration.files.makeDirectories(folder)
            member.snapshot = try RaftSnapshot.read(in: folder, files: configuration.files)
            wal = try RaftWAL(folder: folder, configuration, into: &member.log)
        } catch { throw ConsensusStartError(error) }
        member.ballot = wal.ballot
        do throws(ConsensusStartError) {
            let isReplaced = try member.joinLogAndSnapshot(in: folder)
            // Also syncs what a killed process has written, which this one is about to acknowledge.
            try member.write(isReplaced ? [.restart(at: member.log.firstIndex)] : [], to: wal)
        } catch {
            wal.close()
            throw error
        }
        return (member, wal)
    }

    /// Writes and syncs all of it into a folder that does not exist yet.
    package func create(in folder: String, _ configuration: RaftConfiguration) throws(StorageError) {
        try configuration.files.makeDirectories(folder)
        if var snapshot {
            snapshot.time = configuration.secondsSince1970
            try snapshot.write(in: folder, files: configuration.files)
        }
        var empty = RaftLog()
        let wal = try RaftWAL(folder: folder, configuration, into: &empty)
        defer { wal.close() }
        let entries = (log.firstIndex..<log.lastIndex + 1).map { RaftWAL.Record.entry(log[$0], index: $0) }
        try wal.write([.ballot(ballot), .restart(at: log.firstIndex)] + entries)
    }

    /// The state that the member last applied.
    /// - Returns: nil if there is none, or if it is damaged: the log has the same state.
    package static func readCache(_ configuration: RaftConfiguration) throws(ConsensusStartError) -> Chunks? {
        let bytes: [UInt8]?
        do { bytes = try configuration.files.readFile(configuration.cacheFile) } catch {
            throw ConsensusStartError(error)
        }
        return bytes.flatMap { try? Chunks(decoding: $0[...]) }
    }

    /// Checks that the entries continue the snapshot.
    /// - Returns: whether they were dropped, because the member ended while a leader's snapshot was replacing them.
    package mutating func joinLogAndSnapshot(in folder: String) throws(ConsensusStartError) -> Bool {
        let position = snapshot?.position ?? SnapshotPosition()
        guard log.firstIndex <= position.index + 1 else {
            throw ConsensusStartError(
                .entriesMissing,
                "the Raft log in \(folder) begins at entry \(log.firstIndex), but its snapshot ends at \(position.index)"
            )
        }
        guard log.lastTerm <= ballot.term, position.term <= ballot.term else {
            throw ConsensusStartError(
                .entriesMissing, "the Raft log in \(folder) has entries of a term after its last one, \(ballot.term)")
        }
        let isReplaced = log.firstIndex <= position.index && log.term(at: position.index) != position.term
        if isReplaced { log.restart(at: position.index + 1) }
        log.compact(to: position, trailing: .max)
        return isReplaced
    }

    /// Makes these the members by an entry of a new term, without an election.
    mutating func appoint(_ members: [ConsensusMember], in wal: RaftWAL) throws(ConsensusStartError) {
        ballot = Ballot(term: ballot.term + 1)
        let entry = RaftEntry(term: ballot.term, members: members)
        log.put(entry, at: log.lastIndex + 1)
        try write([.ballot(ballot), .entry(entry, index: log.lastIndex)], to: wal)
    }

    private func write(_ records: [RaftWAL.Record], to wal: RaftWAL) throws(ConsensusStartError) {
        do { try wal.write(records) } catch { throw ConsensusStartError(error) }
    }

    /// A member that has lost entries which it acknowledged must not vote.
    /// - Parameter cache: the state that it last applied.
    package func checkNothingIsMissing(cache: Chunks?, _ configuration: RaftConfiguration) throws(ConsensusStartError) {
        let subject = "the Raft log in \(configuration.raftFolder)"
        if log.lastIndex == 0, ballot.term == 0, configuration.files.exists(configuration.markFile) {
            throw ConsensusStartError(
                .entriesMissing, "\(subject) is missing, but this member has taken part in a cluster")
        }
        guard let cache else { return }
        guard cache.index <= log.lastIndex else {
            throw ConsensusStartError(
                .entriesMissing,
                "\(subject) ends at entry \(log.lastIndex), but entries up to \(cache.index) have been applied here")
        }
        if let term = log.term(at: cache.index), term != cache.term {
            throw ConsensusStartError(
                .entriesMissing,
                "entry \(cache.index) of \(subject) has term \(term), but the one applied here had term \(cache.term)")
        }
    }
}
