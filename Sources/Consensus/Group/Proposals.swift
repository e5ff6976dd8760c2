import DequeModule

/// The proposals of this node, from the queue to their answers. While the allowed number of entries is uncommitted, new
/// proposals wait and then share an entry.
struct Proposals {
    private struct Submitted {
        var index: UInt64
        var term: UInt64
        var proposals: [Proposal]
    }

    private let configuration: RaftConfiguration
    private let inbox: Inbox
    private var waiting: Deque<Proposal> = []
    private var submitted: Deque<Submitted> = []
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
            let batch = takeBatch()
            guard !member.writer.isFarBehind || !member.isLeader else {
                fail(batch, .refused("the leader's disk cannot keep up"))
                continue
            }
            let data = EntryBatch.encode(batch.lazy.map(\.command))
            switch member.submit(RaftEntry(term: member.term, kind: .commands, data: data[...])) {
            case .success(let index): submitted.append(Submitted(index: index, term: member.term, proposals: batch))
            case .failure(let error): fail(batch, error)
            }
        }
    }

    /// The first that waits, and those after it that fit into the entry.
    private mutating func takeBatch() -> [Proposal] {
        var batch: [Proposal] = []
        var size = EntryBatch.header
        while let next = waiting.first {
            size += EntryBatch.size(ofCommand: next.command.count)
            guard batch.isEmpty || size <= configuration.entryBytes else { break }
            batch.append(waiting.removeFirst())
        }
        inbox.release(proposals: batch.count, bytes: batch.reduce(0) { $0 + $1.command.count })
        return batch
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
