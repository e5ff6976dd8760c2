import Buffers
import Sessions
import Storage

/// Sends the holders their grants, and the messages in their sessions' windows: at once as they are queued, or read back
/// from the store. An offline session's window is its unreported messages. Confined to the log's turns.
final class SessionFeeder {
    /// Bytes on their way to a node, above which its dropped messages are only counted.
    private static let maxDroppedBacklog = 16 << 20

    /// Milliseconds between attempts to read a queue whose last read failed.
    private static let retryInterval: Int64 = 250

    private let machine: SessionMachine
    private let reader: StoreReader
    private let time: any TimeSource
    private var scheduled: [SessionState] = []
    /// Messages for the sessions whose queue may overflow before the store has them, by queue and position.
    private var uncommitted: [[UInt64]: (note: QueueNote, body: [UInt8])] = [:]
    private var lastCopy: (number: UInt64, body: [UInt8]) = (0, [])
    /// Sessions whose last read failed, and the monotonic milliseconds at which they are scheduled again.
    private var unreadable: (sessions: [UInt64: SessionState], retryAt: Int64) = ([:], 0)

    /// Gets the messages whose checksum is wrong.
    var handleDamaged: (SessionState, _ position: UInt64) -> Void = { _, _ in }
    /// False in an inline round, which must not wait for the disk.
    var mayRead = true
    /// Whether holders get the messages that full queues drop, or only their number.
    var sendsDropped = false

    init(_ machine: SessionMachine, time: any TimeSource) {
        self.machine = machine
        self.time = time
        reader = StoreReader(machine.store)

    }

    /// Something waits for a congested node, or for the WAL.
    var hasWork: Bool { !scheduled.isEmpty }

    func schedule(_ session: SessionState) {
        guard !session.feed.isScheduled, session.status.isPersistent else { return }
        session.feed.isScheduled = true
        scheduled.append(session)
    }

    /// Feeds the window from its start. The holder ignores what it has.
    func restart(_ session: SessionState) {
        (session.feed.next, session.feed.reportedUnfed) = (0, -1)
        schedule(session)
    }

    func cancel() {
        for session in scheduled + unreadable.sessions.values { session.feed = .init() }
        scheduled = []
        unreadable.sessions = [:]
    }

    /// Whether the holder is fed messages only to raise their events. It keeps none of them.
    private static func isReporting(_ session: SessionState) -> Bool {
        !session.status.isOnline && session.firstUnreported != nil
    }

    /// Where the feed continues.
    private static func nextPosition(of session: SessionState) -> UInt64 {
        session.status.isOnline ? session.feed.next : max(session.feed.next, session.firstUnreported ?? 0)
    }

    // MARK: While entries are applied

    func queued(
        _ session: SessionState, position: UInt64, _ note: QueueNote, body: Bytes, bodyNumber: UInt64,
        to node: NodeConnection
    ) {
        let count = session.queue.count
        let isNext = count == 1 || session.queue[count - 2].position < Self.nextPosition(of: session)
        if isNext, session.status.isOnline, count <= session.status.window,
            count == 1 || session.queue.bytes <= node.maxWindowBytes,
            session.endReason == nil, !node.isCongested, node.knows(session.epoch)
        {
            node.add(body: body, number: bodyNumber, for: session.status.shard)
            return feed(session, position: position, note, to: node)
        }
        if isNext, Self.isReporting(session), !node.isCongested, node.knows(session.epoch) {
            node.add(body: body, number: bodyNumber, for: session.status.shard)
            feed(session, position: position, note, to: node)
        }
        session.feed.enqueued &+= 1
        schedule(session)
        guard sendsDropped else { return }
        if lastCopy.number != bodyNumber { lastCopy = (bodyNumber, Array(body)) }
        uncommitted[[session.id, position]] = (note, lastCopy.body)
    }

    func dropping(_ session: SessionState, position: UInt64, to node: NodeConnection) {
        func report(_ note: QueueNote, _ body: Bytes) {
            node.add(body: body, number: 0, for: session.status.shard)
            session.client.withUnsafeBytes {
                node.add(.dropped(epoch: session.epoch, client: $0, note), for: session.status.shard)
            }
        }
        schedule(session)
        guard sendsDropped, node.backlog < Self.maxDroppedBacklog, let stored = session.stored else {
            return session.feed.dropped &+= 1
        }
        if let (note, body) = uncommitted.removeValue(forKey: [session.id, position]) {
            return body.withUnsafeBytes { report(note, $0) }
        }
        var isReported = false
        func read() -> ReadOutcome {
            reader.read(stored, from: position, limit: 1) { message in
                isReported = message.position == position
                if isReported { report(QueueNote(rawValue: message.note), message.body) }
                return false
            }
        }
        if case .pending = read(), (try? machine.store.log.waitForWriter(milliseconds: 100)) == true { _ = read() }
        if !isReported { session.feed.dropped &+= 1 }
    }

    // MARK: After the commit

    func sendGrants(to node: NodeConnection) {
        while !node.isCongested, let grant = node.grants.popFirst() {
            node.lastGrant = grant.epoch
            if let key = grant.delayedKey {
                guard let delayed = machine.delayed[key], delayed.epoch == grant.epoch else { continue }
                delayed.value.withUnsafeBytes { node.add(.grantedDelayed($0), for: 0) }
            } else if let session = machine.session(epoch: grant.epoch) {
                if session.endReason == nil {
                    node.add(.granted(epoch: grant.epoch, session.image), for: session.status.shard)
                }
                restart(session)
            }
        }
    }

    func feedScheduled(_ nodes: [UInt64: NodeConnection]) {
        if !uncommitted.isEmpty { (uncommitted, lastCopy) = ([:], (0, [])) }
        if !unreadable.sessions.isEmpty, time.now >= unreadable.retryAt {
            for session in exchange(&unreadable.sessions, with: [:]).values { schedule(session) }
        }
        scheduled.removeAll { session in
            // Otherwise its grant, or the node's welcome, schedules it again.
            if let node = nodes[session.run], session.epoch != 0, node.knows(session.epoch) {
                let isDone = fillWindow(of: session, on: node)
                reportCounts(of: session, to: node)
                guard isDone else { return false }
            }
            session.feed.isScheduled = false
            return true
        }
    }

    /// - Returns: false if it has to be tried again.
    private func fillWindow(of session: SessionState, on node: NodeConnection) -> Bool {
        let next = Self.nextPosition(of: session)
        let fed = session.queue.count(below: next)
        let isReporting = Self.isReporting(session)
        let end = isReporting ? session.queue.count : session.windowCount
        guard fed < end, let stored = session.stored else { return true }
        var bytes = !isReporting && session.queue.bytes > node.maxWindowBytes ? session.queue.bytes(ofFirst: fed) : 0
        guard bytes < node.maxWindowBytes else { return true }
        guard mayRead, !node.isCongested else { return false }
        var isCut = false
        let outcome = reader.read(stored, from: next, limit: end - fed) { message in
            node.add(body: message.body, number: 0, for: session.status.shard)
            feed(session, position: message.position, QueueNote(rawValue: message.note), to: node)
            bytes += message.body.count
            isCut = node.isCongested
            return !isCut && bytes < node.maxWindowBytes
        }
        switch outcome {
        case .end, .more: return !isCut
        case .pending: return false
        case .failed:
            if unreadable.sessions.isEmpty { unreadable.retryAt = time.now + Self.retryInterval }
            unreadable.sessions[session.id] = session
            return true
        case .damaged(let position):
            session.feed.next = position + 1
            handleDamaged(session, position)
            return false
        }
    }

    private func feed(_ session: SessionState, position: UInt64, _ note: QueueNote, to node: NodeConnection) {
        let status = session.status
        assert(node.knows(session.epoch), "A holder gets a session before its messages.")
        session.feed.next = position + 1
        guard let reason = session.endReason else {
            return node.add(
                .deliver(epoch: session.epoch, connection: status.connection, position: position, note),
                for: status.shard)
        }
        session.client.withUnsafeBytes { client in
            let event = ShardEvent.drain(
                epoch: session.epoch, client: client, reason: reason, position: position, note,
                wasSent: position < status.sentBelow)
            node.add(event, for: status.shard)
        }
    }

    private func reportCounts(of session: SessionState, to node: NodeConnection) {
        let feed = session.feed
        let unfed = session.queue.count - (session.status.isOnline ? session.queue.count(below: feed.next) : 0)
        guard session.endReason == nil, unfed != feed.reportedUnfed || feed.enqueued != 0 || feed.dropped != 0 else {
            return
        }
        // Only an operator's query reads an offline session's counts, and it follows them through the shard's mailbox.
        node.add(
            .counts(
                epoch: session.epoch, unfed: UInt32(clamping: unfed), enqueued: feed.enqueued, dropped: feed.dropped),
            for: session.status.shard, isUrgent: session.status.isOnline || feed.dropped != 0)
        (session.feed.reportedUnfed, session.feed.enqueued, session.feed.dropped) = (unfed, 0, 0)
    }
}
