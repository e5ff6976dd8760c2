import Buffers
import RowQueue
import Storage

/// Puts messages into the sessions' queues, keeps these within their limits, and removes acknowledged messages.
final class MessageQueues {
    /// A message gets a record of its own for each session whose subscription identifiers do not fit a note. If these
    /// records would be larger than this together, it is queued without those identifiers.
    private static let maxCopiedBytes = 256 << 20

    private let state: MachineState
    private var matches: [SubscriptionIndex.Match] = []
    private let extended = OutputBuffer()
    private var bodyNumber: UInt64 = 0

    init(_ state: MachineState) { self.state = state }

    func publish(_ publish: Publish, from run: UInt64) throws(StorageError) {
        guard publish.epoch == 0 || state.session(publish.epoch, of: run) != nil else { return }
        guard publish.group.isEmpty else { return try publishToGroup(publish, from: run) }
        defer { matches.removeAll(keepingCapacity: true) }
        let skippedPublisher = state.subscriptions.match(publish, into: &matches)
        matches.removeAll { publish.grantedQoS($0.qos) == 0 }
        guard !matches.isEmpty else {
            // The publisher's shard has already counted a drop for No Local.
            if publish.copies == .one, !skippedPublisher { state.observer?.foundNoSubscriber(publish, from: run) }
            return
        }
        if publish.reportsQueued { for match in matches { try beginReporting(match.session) } }
        let mayCopy = matches.count(where: \.needsCopy) * publish.body.count <= Self.maxCopiedBytes
        try beginMessage(publish.body)
        for match in matches where !(match.needsCopy && mayCopy) {
            let note = QueueNote(
                qos: publish.grantedQoS(match.qos), isRetained: match.retainAsPublished && publish.isRetained,
                isExtended: false, identifier: match.needsCopy ? 0 : match.identifier, size: publish.body.count)
            addTarget(match.session, note, body: publish.body)
        }
        state.batch.endMessage()
        for match in matches {
            if match.needsCopy, mayCopy {
                try enqueue(
                    publish.body, in: match.session, qos: publish.grantedQoS(match.qos),
                    isRetained: match.retainAsPublished && publish.isRetained,
                    QueueTarget(identifiers: [match.identifier] + (match.otherIdentifiers ?? [])))
            }
            dropExcess(of: match.session, publish)
        }
        if state.room != .unlimited, matches.count >= Broadcast.minSessions { dropExcess(ofBroadcast: publish) }
    }

    private func publishToGroup(_ publish: Publish, from run: UInt64) throws(StorageError) {
        guard let (member, filter) = state.subscriptions.choose(publish, from: run) else {
            state.observer?.foundNoSubscriber(publish, from: run)
            return
        }
        if publish.reportsQueued { try beginReporting(member.session) }
        try enqueue(
            publish.body, in: member.session, qos: publish.grantedQoS(member.qos),
            isRetained: member.retainAsPublished && publish.isRetained,
            QueueTarget(identifiers: [member.identifier], sharedFilter: filter))
        dropExcess(of: member.session, publish)
    }

    func enqueue(
        _ body: Bytes, in session: SessionState, qos: UInt8, isRetained: Bool, _ target: QueueTarget
    ) throws(StorageError) {
        let note = QueueNote(qos: qos, isRetained: isRetained, target: target, size: body.count)
        guard note.isExtended else { return try enqueue(body, in: session, note) }
        extended.removeAll()
        target.append(to: extended)
        extended.append(body)
        try enqueue(extended.bytes, in: session, note)
    }

    /// - Parameter position: an unused one; nil for the next.
    func enqueue(
        _ body: Bytes, in session: SessionState, _ note: QueueNote, at position: UInt64? = nil
    ) throws(StorageError) {
        try beginMessage(body)
        addTarget(session, note, body: body, at: position)
        state.batch.endMessage()
    }

    func acknowledge(_ positions: Range<UInt64>, of session: SessionState) throws(StorageError) {
        guard remove(positions, from: session) else { return }
        if session.endReason != nil, session.queue.isEmpty { return try SessionTable(state: state).delete(session) }
        state.observer?.acknowledged(session)
    }

    func markReported(below position: UInt64, of session: SessionState) throws(StorageError) {
        guard let first = session.firstUnreported, position > first else { return }
        session.firstUnreported = position == .max ? nil : position
        try state.save(session)
        state.observer?.acknowledged(session)
    }

    /// Messages that were queued before there was a rule raise no event.
    private func beginReporting(_ session: SessionState) throws(StorageError) {
        guard session.firstUnreported == nil else { return }
        session.firstUnreported = session.stored?.nextPosition
        try state.save(session)
    }

    private func beginMessage(_ body: Bytes) throws(StorageError) {
        bodyNumber += 1
        state.noteData()
        try state.batch.beginMessage(isLetIn: true) { $0.append(body) }
    }

    @inline(__always)
    private func addTarget(_ session: SessionState, _ note: QueueNote, body: Bytes, at position: UInt64? = nil) {
        guard let stored = session.stored else { return }
        let position = position ?? stored.nextPosition
        state.batch.addTarget(stored, at: position, note: note.rawValue)
        session.queue.insert(QueueEntry(position: position, note))
        state.observer?.queued(session, position: position, note, body: body, bodyNumber: bodyNumber)
    }

    private func remove(_ positions: Range<UInt64>, from session: SessionState) -> Bool {
        guard let stored = session.stored, session.queue.remove(positions) else { return false }
        state.batch.remove(positions.clamped(to: 0..<stored.nextPosition), from: stored)
        return true
    }

    /// Applies the limits that the user has set, and then the queue's share.
    @inline(__always)
    private func dropExcess(of session: SessionState, _ publish: Publish) {
        let limit = Room(bytes: Int(clamping: publish.maxBytes), entries: Int(publish.maxMessages))
        if session.queue.exceeds(limit) { drop(from: session, beyond: limit) }
        if session.queue.exceeds(state.room) { displace(in: session, beyond: state.room) }
    }

    /// The offline sessions of one broadcast filter share the room of one queue. Their messages are on disk once, so only the
    /// number of entries counts.
    private func dropExcess(ofBroadcast publish: Publish) {
        func isOverShare(_ matches: [SubscriptionIndex.Match]) -> Bool {
            matches.reduce(0) { $0 + $1.session.queue.count } > state.room.entries
        }
        guard isOverShare(matches) else { return }
        for filter in state.subscriptions.broadcastFilters(on: Bytes(rebasing: publish.body[publish.topic])) {
            let members = matches.filter { !$0.session.status.isOnline && $0.session.subscriptions[filter] != nil }
            guard isOverShare(members) else { continue }
            let share = Room(bytes: state.room.bytes, entries: state.room.entries / members.count)
            for member in members where member.session.queue.exceeds(share) && !member.session.queue.exceeds(state.room)
            {
                displace(in: member.session, beyond: share)
            }
        }
    }

    /// The newest message takes the place of the oldest ones, so the queue stops growing. It does not shrink, which would
    /// lose more messages than the budget requires.
    private func displace(in session: SessionState, beyond share: Room) {
        let count = session.queue.count
        let limit = Room(
            bytes: max(share.bytes, session.queue.bytes - session.queue[count - 1].note.size),
            entries: max(share.entries, count - 1))
        drop(from: session, sparing: 1) { session.queue.exceeds(limit) }
    }

    /// The user's limits apply to the messages that are not in flight.
    private func drop(from session: SessionState, beyond limit: Room) {
        let status = session.status
        let sent = session.queue.count(below: status.sentBelow)
        let inflight = max(sent, status.isOnline ? min(Int(status.maxInflight), session.queue.count) : 0)
        let inflightBytes = session.queue.bytes > limit.bytes ? session.queue.bytes(ofFirst: inflight) : 0
        drop(from: session, sparing: 0) {
            session.queue.count - inflight > limit.entries || session.queue.bytes - inflightBytes > limit.bytes
        }
    }

    /// Drops the oldest messages that the holder cannot have sent.
    /// - Parameter newest: the number of messages at the end that stay.
    private func drop(from session: SessionState, sparing newest: Int, while isExcess: () -> Bool) {
        let first = max(session.queue.count(below: session.status.sentBelow), session.windowCount)
        while first < session.queue.count - newest, isExcess() {
            let position = session.queue[first].position
            assert(position >= session.status.sentBelow, "A message that may have been sent is never dropped.")
            state.observer?.dropping(session, position: position)
            _ = remove(position..<position + 1, from: session)
        }
    }
}
