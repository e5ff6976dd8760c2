import Buffers

/// What shards send each other, and what others ask of them.
extension Shard {
    @inline(__always)
    func useOutbox(_ shard: Int) -> Outbox {
        usedOutboxes |= 1 << UInt64(shard)
        return outboxes[shard]
    }

    func postOutboxes() {
        var asleep: UInt64 = 0
        while usedOutboxes != 0 {
            let shard = usedOutboxes.trailingZeroBitCount
            usedOutboxes &= usedOutboxes &- 1
            let mailbox = node.shards[shard].mailbox
            if mailbox.post(outboxes[shard]) { asleep |= 1 << UInt64(shard) }
            if mailbox.backlog.load(ordering: .relaxed) > Mailbox.highWaterMark {
                congestedShards |= 1 << UInt64(shard)
            }
        }
        // All mail first: a shard that lets a client in upon it has word of that for the others, which is to come behind this.
        while asleep != 0 {
            let other = node.shards[asleep.trailingZeroBitCount]
            asleep &= asleep &- 1
            // For the last one alone: the others work meanwhile.
            if asleep != 0 || !mayStandIn(for: other) || !other.standIn() { other.wake() }
        }
    }

    /// Connections to write to, and bytes of mail, from which on two threads are done sooner than one.
    private static let standInLimits = (connections: 8, bytes: 16 * 1024)

    private func mayStandIn(for other: Shard) -> Bool {
        hasSpareTime && dirty.count < Self.standInLimits.connections
            && other.mailbox.backlog.load(ordering: .relaxed) < Self.standInLimits.bytes
    }

    /// Runs an errand on another shard, or at once on this one; in order with the messages sent there.
    func send(to shard: Int, _ body: @escaping @Sendable (Shard) -> Void) {
        if shard == index { body(self) } else { useOutbox(shard).append(ControlMail(body)) }
    }

    /// From any thread: runs an errand on this shard.
    func execute(_ body: @escaping @Sendable (Shard) -> Void) {
        let outbox = Outbox()
        outbox.append(ControlMail(body))
        if mailbox.post(outbox) { wake() }
    }

    /// Runs an errand on this shard some milliseconds later: for what waits for others, perhaps for a while.
    func postpone(_ body: @escaping (Shard) -> Void) {
        postponed.append(body)
        node.scheduleWake(of: self)
    }

    /// Takes what other shards have sent.
    func drainMailbox() {
        if !postponed.isEmpty {
            let due = postponed
            postponed = []
            for body in due { body(self) }
        }
        mailbox.take(into: &incoming)
        guard !incoming.isEmpty else { return }
        var bytes = 0
        for stream in incoming {
            bytes += stream.count + receive(stream)
            stream.removeAll()
        }
        // What was refused of the mail is its senders' affair, not that of the client that is read next.
        _ = durable?.takeRefusal()
        mailbox.recycle(incoming, bytes: bytes)
        incoming.removeAll(keepingCapacity: true)
        if let links, links.hub.isPressing { links.hub.relieve() }
    }

    /// - Returns: the bytes of the messages that the stream referred to.
    private func receive(_ stream: OutputBuffer) -> Int {
        var reader = OutboxReader(stream.bytes)
        var referenced = 0
        while let record = reader.next() {
            switch record {
            case .bytes(let view, let epoch): receiveMail(view, message: nil, epoch: epoch)
            case .message(let message, let epoch):
                referenced += message.byteCount
                receiveMail(message.view, message: message, epoch: epoch)
            case .shared(let message, let subscription):
                referenced += message.byteCount
                deliverShared(message, to: subscription)
            case .control(let mail): mail.run(self)
            case .batch(let bytes, let lane, let slot): receiveBatch(bytes, lane: lane, from: slot)
            }
        }
        return referenced
    }
}
