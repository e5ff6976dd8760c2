import DequeModule

/// The proposals of this node, from the queue to their answers. While the allowed number of entries is uncommitted, new
/// proposals wait and then share an entry.
struct Proposals {
    private struct Submitted {
        var index: UInt64
        var term: UInt64
        var proposals: [Proposal]
    }

    /// Proposals wait this long for full disks, which a deleted segment or another process may clear.
    private static let fullDiskMilliseconds: Int64 = 3000

    private let configuration: RaftConfiguration
    private let inbox: Inbox
    private var waiting: Deque<Proposal> = []
    private var submitted: Deque<Submitted> = []
    private var fullSince: Int64?
    private var answers: [(Proposal, Result<[UInt8], ProposalError>)] = []

    init(_ configuration: RaftConfiguration, inbox: Inbox) {
        self.configuration = configuration
        self.inbox = inbox
    }

    mutating func add(_ proposal: Proposal) { waiting.append(proposal) }

    mutating func submit(to member: RaftMember) {
        // A later leader may still commit them.
        if let first = submitted.first, !member.isLeader || first.term != member.term { abandonSubmitted() }
        while !waiting.isEmpty, submitted.count < configuration.entriesInFlight {
            let count = nextBatchCount
            let outcome = Self.submit(waiting.prefix(count).map(\.command), to: member)
            fullSince = outcome == .failure(RaftMember.disksAreFull) ? fullSince ?? member.core.now : nil
            if let fullSince, member.core.now - fullSince < Self.fullDiskMilliseconds { return }
            let batch = Array(waiting.prefix(count))
            waiting.removeFirst(count)
            inbox.release(proposals: count, bytes: batch.reduce(0) { $0 + $1.command.count })
            switch outcome {
            case .success(let index): submitted.append(Submitted(index: index, term: member.term, proposals: batch))
            case .failure(let error): fail(batch, error)
            }
        }
    }

    private static func submit(_ commands: [[UInt8]], to member: RaftMember) -> Result<UInt64, ProposalError> {
        guard member.isLeader else { return .failure(member.notLeader) }
        guard !member.writer.isFarBehind else { return .failure(.refused("the leader's disk cannot keep up")) }
        return member.submit(RaftEntry(term: member.term, kind: .commands, data: EntryBatch.encode(commands)[...]))
    }

    /// The first that waits, and those after it that fit into the entry.
    private var nextBatchCount: Int {
        var size = EntryBatch.header
        let end = waiting.firstIndex { proposal in
            size += EntryBatch.size(ofCommand: proposal.command.count)
            return size > configuration.entryBytes
        }
        return max(1, end ?? waiting.count)
    }

    /// Answers the proposals in an applied entry, if they are this node's.
    mutating func applied(index: UInt64, term: UInt64, results: [[UInt8]]) {
        guard let first = submitted.first, first.index == index, first.term == term else { return }
        assert(results.count == first.proposals.count, "An index and a term identify an entry.")
        submitted.removeFirst()
        for (proposal, result) in zip(first.proposals, results) { answers.append((proposal, .success(result))) }
    }

    /// Calls the completions of the finished proposals.
    mutating func answer() {
        for (proposal, result) in answers { proposal.completion(result) }
        answers.removeAll(keepingCapacity: answers.count < 1024)
    }

    mutating func end(_ reason: String) {
        abandonSubmitted()
        fail(exchange(&waiting, with: []), .refused(reason))
        answer()
    }

    private mutating func abandonSubmitted() {
        for entry in exchange(&submitted, with: []) { fail(entry.proposals, .outcomeUnknown) }
    }

    private mutating func fail(_ proposals: some Sequence<Proposal>, _ error: ProposalError) {
        for proposal in proposals { answers.append((proposal, .failure(error))) }
    }
}
