import CRaft

// Conversions between Sluice's values and libraft's structures.

/// Entries as libraft reads them. It reads the data of membership changes only, so no other data is copied.
struct CEntries {
    /// Both from `raft_malloc`, as the library frees them on some paths; nil without entries.
    private(set) var array: UnsafeMutablePointer<raft_entry>?
    private var data: UnsafeMutableRawPointer?
    let count: UInt32

    init(_ entries: [RaftEntry]) {
        count = UInt32(entries.count)
        guard !entries.isEmpty else { return }
        guard let memory = raft_malloc(entries.count * MemoryLayout<raft_entry>.stride),
            var next = raft_malloc(entries.reduce(8) { $0 + ($1.kind == .members ? $1.data.count : 0) })
        else { preconditionFailure("Out of memory.") }
        let array = memory.bindMemory(to: raft_entry.self, capacity: entries.count)
        self.array = array
        data = next
        for (index, entry) in entries.enumerated() {
            let buffer = UnsafeMutableRawBufferPointer(
                start: next, count: entry.kind == .members ? entry.data.count : 0)
            if entry.kind == .members { buffer.copyBytes(from: entry.data) }
            array[index] = raft_entry(
                term: entry.term, type: raft_entry_type(UInt32(entry.kind.rawValue)),
                buf: raft_buffer(base: next, len: buffer.count), batch: data)
            next += buffer.count
        }
    }

    func free(includingData: Bool) {
        if includingData, let data { raft_free(data) }
        if let array { raft_free(array) }
    }
}

extension raft_configuration {
    /// The caller, or the event that gets it, owns the memory.
    init(_ membership: Membership) {
        self.init()
        for member in membership.members {
            let result = raft_configuration_add(&self, member.id, member.name, Int32(member.role.rawValue))
            precondition(result == 0, "The members have distinct ids and names.")
        }
    }
}

extension raft_snapshot_metadata {
    init(_ position: SnapshotPosition) {
        self.init(
            index: position.index, term: position.term, configuration: .init(position.membership),
            configuration_index: position.membership.index)
    }
}

extension raft_message {
    /// A snapshot's state is left out: the library only passes it on.
    init(_ message: RaftMessage, entries: CEntries) {
        self.init()
        let term = message.term
        switch message.body {
        case .append(let append):
            type = RAFT_APPEND_ENTRIES
            append_entries = .init(
                version: 0, term: term, prev_log_index: append.previousIndex, prev_log_term: append.previousTerm,
                leader_commit: append.commitIndex, entries: entries.array, n_entries: entries.count)
        case .appendResult(let result):
            type = RAFT_APPEND_ENTRIES_RESULT
            append_entries_result = .init(
                version: 2, term: term, rejected: result.rejected, last_log_index: result.lastIndex,
                features: result.disk.features, capacity: result.disk.capacity)
        case .vote(let request):
            type = RAFT_REQUEST_VOTE
            request_vote = .init(
                version: 2, term: term, candidate_id: request.candidate, last_log_index: request.lastIndex,
                last_log_term: request.lastTerm, disrupt_leader: request.disruptsLeader, pre_vote: request.isPreVote)
        case .voteResult(let result):
            type = RAFT_REQUEST_VOTE_RESULT
            request_vote_result = .init(
                version: 2, term: term, vote_granted: result.isGranted, pre_vote: result.isPreVote,
                features: result.disk.features, capacity: result.disk.capacity)
        case .snapshot(let position, _):
            type = RAFT_INSTALL_SNAPSHOT
            install_snapshot = .init(
                version: 0, term: term, last_index: position.index, last_term: position.term,
                conf: .init(position.membership), conf_index: position.membership.index, data: raft_buffer())
        case .timeoutNow(let lastIndex, let lastTerm):
            type = RAFT_TIMEOUT_NOW
            timeout_now = .init(version: 0, term: term, last_log_index: lastIndex, last_log_term: lastTerm)
        }
    }
}

extension RaftCore.Outgoing {
    init(_ raw: raft_message) {
        self.init(
            envelope: Envelope(
                id: raw.server_id, name: String(cString: raw.server_address), message: Self.message(raw)),
            entryCount: raw.type == RAFT_APPEND_ENTRIES ? Int(raw.append_entries.n_entries) : 0)
    }

    private static func message(_ raw: raft_message) -> RaftMessage {
        switch raw.type {
        case RAFT_APPEND_ENTRIES:
            let fields = raw.append_entries
            let append = RaftMessage.Append(
                previousIndex: fields.prev_log_index, previousTerm: fields.prev_log_term,
                commitIndex: fields.leader_commit, entries: [])
            return RaftMessage(term: fields.term, body: .append(append))
        case RAFT_APPEND_ENTRIES_RESULT:
            let fields = raw.append_entries_result
            let result = RaftMessage.AppendResult(
                rejected: fields.rejected, lastIndex: fields.last_log_index,
                disk: .init(features: fields.features, capacity: fields.capacity))
            return RaftMessage(term: fields.term, body: .appendResult(result))
        case RAFT_REQUEST_VOTE:
            let fields = raw.request_vote
            let request = RaftMessage.VoteRequest(
                candidate: fields.candidate_id, lastIndex: fields.last_log_index, lastTerm: fields.last_log_term,
                disruptsLeader: fields.disrupt_leader, isPreVote: fields.pre_vote)
            return RaftMessage(term: fields.term, body: .vote(request))
        case RAFT_REQUEST_VOTE_RESULT:
            let fields = raw.request_vote_result
            let result = RaftMessage.VoteResult(
                isGranted: fields.vote_granted, isPreVote: fields.pre_vote,
                disk: .init(features: fields.features, capacity: fields.capacity))
            return RaftMessage(term: fields.term, body: .voteResult(result))
        case RAFT_INSTALL_SNAPSHOT:
            return RaftMessage(term: raw.install_snapshot.term, body: .snapshot(SnapshotPosition(), state: []))
        default:
            assert(raw.type == RAFT_TIMEOUT_NOW, "libraft 0.22 has six kinds of message.")
            let fields = raw.timeout_now
            return RaftMessage(
                term: fields.term, body: .timeoutNow(lastIndex: fields.last_log_index, lastTerm: fields.last_log_term))
        }
    }
}
