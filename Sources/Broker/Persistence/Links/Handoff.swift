import DequeModule
import Storage

/// What the persistent sessions of one other node are still to get from one shard: an acknowledgement means kept, there too.
///
/// While the node can be reached, messages go over the link, and are remembered until it has said that they are stored. When
/// it is lost they move to a queue on disk, which takes all that is published for these sessions from then on. When the node
/// is back it gets the queue in order, and the link takes new messages again once nothing is left in it. [ADR-0009]
///
/// Confined to its shard.
final class Handoff {
    /// A message for persistent sessions there; of a shared group, when a member is still to be chosen.
    struct Kept {
        var message: Message
        var group: SharedGroup?
    }

    /// Asks whether all of a batch has been stored.
    struct Question {
        let number: UInt64
        /// What the batch has for persistent sessions; empty once it is answered.
        var messages: [Kept] = []
        /// The holds and relays of the shard that wait for the answer.
        var tokens: [UInt64] = []
        /// Messages have come since the last hold, or relay, was made.
        var isAwaited = false
        var isRelayed = false
        var isAnswered = false
        /// Of a batch that was read from the disk.
        var page: (queue: StoredQueue, positions: Range<UInt64>)?
    }

    /// Somebody waits until all that had come for the node by then has been sent there. [ADR-0013]
    struct Flush {
        /// What waited on disk: up to this position of this queue.
        let queue: StoredQueue
        let end: UInt64
        let body: () -> Void
    }

    let slot: Int
    /// In the order of their numbers, which have no gaps.
    private(set) var questions: Deque<Question> = []
    /// The batch of the last one is being written.
    private var isOpen = false
    /// Not from 0: an answer to an earlier life of this node must not fit.
    private var lastNumber = UInt64.random(in: 0..<1 << 62)
    /// Questions that a hold, or a relay, is still to be found for.
    private var unclaimed = (awaited: 0, relayed: 0)
    /// All questions up to this one are over and done with.
    private(set) var settled: UInt64 = 0

    /// What waits on disk, the oldest first; new messages go to the last.
    var queues: [StoredQueue] = []
    /// Of messages that went to the disk since its size was looked at.
    var unseenBytes = 0
    /// Messages of this queue below this position have been dropped, though the store may not know yet.
    var dropped: (queue: UInt64, below: UInt64) = (0, 0)
    /// Messages go to the disk instead of over the link.
    var isDiverted = false
    /// The node is there, and has told its routes: it may have what waits.
    var isBack = false
    /// Monotonic milliseconds before which nothing is read from the disk.
    var pausedUntil: Int64 = 0
    /// Where the next page begins: a queue of ``queues`` and a position in it. What is before it has been sent.
    private(set) var next = (queue: 0, position: UInt64(0))
    /// A page was refused: it comes again, once all others have been answered.
    var isRefused = false
    var flushes: [FlushMarks.Key: Flush] = [:]

    /// By how much publishers are ahead since the node is back, in bytes. What they add counts twice, so that the queue comes to its end.
    private var lead = 0
    private static let mostLead = 8 << 20

    /// Whether publishers have to wait: the queue of a node that is there must not grow until it drops what they were promised.
    var isOutrun: Bool { lead > Self.mostLead && isCatchingUp }
    private var isCatchingUp: Bool { isDiverted && isBack && !isRefused }

    /// - Parameter bytes: of topic, properties and payload, as for ``noteSent(bytes:)``.
    func noteStored(bytes: Int) {
        unseenBytes += bytes
        lead = isCatchingUp ? lead + 2 * bytes : 0
    }

    func noteSent(bytes: Int) { lead = max(0, lead - bytes) }

    /// The disk gives nothing: to wait for it would be for ever.
    func forgetLead() { lead = 0 }

    init(slot: Int) { self.slot = slot }

    var isReading: Bool { questions.contains { $0.page != nil && !$0.isAnswered } }

    /// The question of the batch that is being written.
    private func open(_ change: (inout Question) -> Void) {
        if !isOpen {
            isOpen = true
            lastNumber += 1
            questions.append(Question(number: lastNumber))
        }
        change(&questions[questions.count - 1])
    }

    /// - Parameter isMail: no client of this shard waits for it, but perhaps who sent it here.
    func remember(_ message: Message, group: SharedGroup? = nil, isMail: Bool) {
        open { question in
            question.messages.append(Kept(message: message, group: group))
            guard isMail, !question.isRelayed else { return }
            question.isRelayed = true
            unclaimed.relayed += 1
        }
        if !isMail { ask() }
    }

    /// Has the next hold wait for the batch that is being written.
    func ask() {
        open { question in
            guard !question.isAwaited else { return }
            question.isAwaited = true
            unclaimed.awaited += 1
        }
    }

    func read(_ positions: Range<UInt64>, of queue: StoredQueue) {
        open { $0.page = (queue, positions) }
        next.position = positions.upperBound
    }

    func readNextQueue() { next = (next.queue + 1, 0) }

    /// All that was sent has been answered: what is left begins at the front.
    func readFromStart() {
        next = (0, 0)
        isRefused = false
    }

    /// The batch leaves.
    /// - Returns: the number of its question; nil without one.
    func close() -> UInt64? {
        guard isOpen else { return nil }
        isOpen = false
        return lastNumber
    }

    /// Has a hold, or a relay, wait for what it has sent.
    /// - Returns: for how many answers.
    func claim(_ token: UInt64, isRelay: Bool) -> Int {
        let count = isRelay ? unclaimed.relayed : unclaimed.awaited
        var left = count
        for index in questions.indices.reversed() where left > 0 {
            guard isRelay ? questions[index].isRelayed : questions[index].isAwaited else { continue }
            if isRelay { questions[index].isRelayed = false } else { questions[index].isAwaited = false }
            questions[index].tokens.append(token)
            left -= 1
        }
        if isRelay { unclaimed.relayed = 0 } else { unclaimed.awaited = 0 }
        return count
    }

    /// Nobody waits for what was sent on.
    func disclaim() {
        for index in questions.indices.reversed() where unclaimed.relayed > 0 && questions[index].isRelayed {
            questions[index].isRelayed = false
            unclaimed.relayed -= 1
        }
    }

    /// - Returns: nil when it was not asked, or has been answered.
    func answered(_ number: UInt64) -> Question? {
        guard let first = questions.first?.number, number >= first, number - first < UInt64(questions.count) else {
            return nil
        }
        let index = Int(number - first)
        let question = questions[index]
        guard !question.isAnswered else { return nil }
        questions[index].isAnswered = true
        questions[index].messages = []
        // Where no hold, or relay, has been made for it yet, there is nothing left to wait for.
        if question.isAwaited {
            questions[index].isAwaited = false
            unclaimed.awaited -= 1
        }
        if question.isRelayed {
            questions[index].isRelayed = false
            unclaimed.relayed -= 1
        }
        return question
    }

    /// Lets go of questions whose holds are over.
    /// - Parameter pending: the first hold that is not.
    func settle(before pending: UInt64) {
        while let first = questions.first, first.isAnswered, first.tokens.allSatisfy({ $0 < pending }) {
            settled = first.number
            questions.removeFirst()
        }
    }

    /// The node is lost.
    /// - Returns: what it has not answered.
    func lose() -> [Question] {
        defer { questions = [] }
        flushes = [:]
        lead = 0
        isRefused = false
        isOpen = false
        unclaimed = (0, 0)
        return questions.filter { !$0.isAnswered }
    }
}
