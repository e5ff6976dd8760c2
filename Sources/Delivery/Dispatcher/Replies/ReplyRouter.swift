import DequeModule
import RowQueue
import RuleEngine

/// Publishes the replies of one lease, and lets each row end once its reply is committed. It never waits. Confined to the
/// worker's thread. [ADR-0049]
///
/// Each topic has one group of replies on its way to a commit. A refused reply is published again before the topic's later
/// replies, and holds up neither the earlier ones nor another topic.
final class ReplyRouter {
    private struct Entry {
        let row: AnsweredRow
        let message: OutgoingMessage
        let problem: String?
        /// From then on, it is not published again.
        let deadline: Int64

        var bytes: Int { row.frame.count + message.byteCount }
    }

    /// The replies for one topic.
    private struct Lane {
        var entries = Deque<Entry>()
        /// So many of the first ones wait for their commit.
        var published = 0
    }

    /// Of the rows that wait, with their replies.
    private static let maxBytes = 8 << 20
    /// Bounds the work of one tick of the shard.
    private static let maxGroupSize = 256
    private static let retryInterval: Int64 = .second

    private let renderer: any ReplyRenderer
    private let maxAge: Int64
    private let ledger: RowLedger
    private let inbox: SinkInbox
    private let outlets: DeadLetterOutlets
    private let arena = Arena()
    /// By the hash of the topic. Each is in `commits` or in `retries`.
    private var lanes: [UInt64: Lane] = [:]
    private var commits: CommitQueue<UInt64>
    private var retries = Deque<(lane: UInt64, at: Int64)>()
    private var bytes = 0

    init(
        _ renderer: any ReplyRenderer, _ settings: WorkerSettings, _ ledger: RowLedger, inbox: SinkInbox,
        outlets: DeadLetterOutlets
    ) {
        self.renderer = renderer
        self.ledger = ledger
        self.inbox = inbox
        self.outlets = outlets
        maxAge = settings.maxAge?.nanoseconds ?? .max
        commits = CommitQueue(outlets.queues)
    }

    var isWaiting: Bool { !lanes.isEmpty }
    /// The worker is to end no more rows until replies are committed.
    var isFull: Bool { bytes > Self.maxBytes }
    var nextWake: Int64 { min(commits.nextWake, retries.first?.at ?? .max) }

    /// Takes the ledger's answered rows, and gives back those whose replies are done.
    /// - Parameter isFinal: the lease or the node ends, so nothing can be published or wait any longer.
    func route(isFinal: Bool) {
        let now = outlets.queues.runtime.nanoseconds
        var due: [UInt64] = []
        while let (key, isCommitted) = commits.takeNext(isFinal ? .max : now, isStopping: isFinal) {
            if isCommitted {
                endPublished(in: key)
                due.append(key)
            } else if !isFinal {
                ledger.exit.report.replyProblem = Self.refusal
                retries.append((key, now + Self.retryInterval))
            }
        }
        while let (key, time) = retries.first, time <= now {
            retries.removeFirst()
            endExpired(in: key, now)
            due.append(key)
        }
        for row in exchange(&ledger.answered, with: []) {
            if let key = enqueue(row, now) { due.append(key) }
        }
        if isFinal { return abandonAll() }
        for key in due { publish(key, now) }
    }

    private static let refusal = "the reply cannot be stored at present, as without a quorum or with a full disk"

    // MARK: Publishing

    /// - Returns: the key of the row's lane, if that is new.
    private func enqueue(_ row: AnsweredRow, _ now: Int64) -> UInt64? {
        let (message, problem) = row.withFrame { render(row, $0) }
        var row = row
        row.response = nil
        guard let message else {
            ledger.end(row, reply: ReplyEnd(problem: problem))
            return nil
        }
        let entry = Entry(row: row, message: message, problem: problem, deadline: now.addingSaturating(maxAge))
        let key = stableHash(message.content.topic)
        let isNew = lanes[key] == nil
        lanes[key, default: Lane()].entries.append(entry)
        bytes += entry.bytes
        return isNew ? key : nil
    }

    private func render(_ row: AnsweredRow, _ frame: RowFrame) -> (message: OutgoingMessage?, problem: String?) {
        let origin = RowOrigin(frame)
        // The hops of other rows are unknown, so their replies could loop.
        guard !origin.isDeadLetter, let request = ReplyRequest(origin.replyRequest) else { return (nil, nil) }
        arena.reset()
        let ruleID = inbox.withBuffer { [use = frame.use] in $0.uses.keys[use].ruleID }
        let context = TemplateContext(
            arena: arena, eventMilliseconds: frame.eventMilliseconds, ruleID: ruleID, attempt: row.attempts,
            deliveryID: frame.id.text, undefinedAs: origin.undefinedAs)
        context.payloadEncoding = origin.payloadEncoding
        do throws(EvaluationError) {
            let selected = renderer.readsRow ? try origin.row(in: arena, outlets.catalog) : nil
            let reply = try renderer.reply(
                to: request, row: selected ?? .emptyObject, response: row.response, cause: row.failure?.cause,
                context: context)
            guard let message = reply.message else { return (nil, reply.problem) }
            guard request.ruleCount < request.maxHops else {
                return (nil, "the message has passed through \(request.ruleCount) rules, which is the rule's max_hops")
            }
            let kind = OutgoingMessage.Kind.reply(hops: request.hops + 1)
            return (try OutgoingMessage(copying: message, kind, ruleID: ruleID, of: frame), reply.problem)
        } catch { return (nil, "the reply cannot be rendered: \(error.explanation)") }
    }

    private func publish(_ key: UInt64, _ now: Int64) {
        let group = lanes[key]?.entries.prefix(Self.maxGroupSize).map(\.message) ?? []
        guard !group.isEmpty else { return lanes[key] = nil }
        lanes[key]?.published = group.count
        let forwarding = Forwarding()
        outlets.publish(group, forwarding.expectAnswer(waking: inbox))
        commits.append(key, until: forwarding, now)
    }

    // MARK: Ends

    private func takeFirst(of key: UInt64) -> Entry {
        guard let entry = lanes[key]?.entries.popFirst() else { preconditionFailure("The lane has an entry.") }
        bytes -= entry.bytes
        return entry
    }

    /// The replies from a refused one on stay in the lane.
    private func endPublished(in key: UInt64) {
        for _ in 0..<(lanes[key]?.published ?? 0) {
            guard lanes[key]?.entries.first?.message.fate != nil else { return }
            let entry = takeFirst(of: key)
            var end = ReplyEnd(message: entry.message, problem: entry.problem)
            if case .invalid(let reason) = entry.message.fate { end = ReplyEnd(problem: reason) }
            ledger.end(entry.row, reply: end)
        }
    }

    private func endExpired(in key: UInt64, _ now: Int64) {
        while let deadline = lanes[key]?.entries.first?.deadline, deadline <= now {
            let end = ReplyEnd(problem: "the reply could not be stored within buffer.max_age")
            ledger.end(takeFirst(of: key).row, reply: end)
        }
    }

    /// A stored row stays in its log, so the next lease repeats its request.
    private func abandonAll() {
        for entry in exchange(&lanes, with: [:]).values.flatMap(\.entries) {
            let (isStored, use) = entry.row.withFrame { ($0.place.isStored, $0.use) }
            if isStored {
                ledger.withdraw(failed: 1, bytes: entry.row.frame.count, use: use)
            } else {
                ledger.end(entry.row, reply: ReplyEnd(problem: "the action has stopped before the reply was stored"))
            }
        }
        retries = []
        bytes = 0
    }
}
