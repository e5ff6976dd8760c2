import Buffers

/// A group's messages on their way to the transport. It bounds what is queued for each member; Raft tolerates the losses.
struct Outbox {
    /// Entries go in messages of about this size, each of which also tells the follower that its leader is alive.
    private static let messageBytes = 1 << 20
    /// No message is added to a longer queue.
    private static let maxBacklog = 32 << 20
    /// The core repeats unanswered entries with every heartbeat. They are sent no more often than this.
    private static let repeatMilliseconds: Int64 = 200
    private static let maxHeld = 256

    private let transport: (any RaftTransport)?
    private let scratch = OutputBuffer()
    private var held: [Envelope] = []
    /// By member, the last entries that were sent in this term.
    private var sent: [UInt64: (previousIndex: UInt64, at: Int64)] = [:]
    private var term: UInt64 = 0

    init(_ transport: (any RaftTransport)?) { self.transport = transport }

    func isIdle(to id: UInt64) -> Bool { (transport?.backlog(to: id) ?? 0) < Self.messageBytes }

    mutating func add(_ envelope: Envelope) { held.append(envelope) }

    mutating func add(_ outgoing: RaftCore.Outgoing, log: RaftLog, now: Int64) {
        var envelope = outgoing.envelope
        guard outgoing.entryCount > 0, case .append(var append) = envelope.message.body else { return add(envelope) }
        if exchange(&term, with: envelope.message.term) != term { sent = [:] }
        let last = sent[envelope.id]
        let isRepeat = last?.previousIndex == append.previousIndex
        if isRepeat, let last, now - last.at < Self.repeatMilliseconds || !isIdle(to: envelope.id) {
            return add(envelope)
        }
        sent[envelope.id] = (append.previousIndex, now)
        var bytes = 0
        let end = append.previousIndex + UInt64(outgoing.entryCount)
        for index in append.previousIndex + 1...end {
            let entry = log[index]
            append.entries.append(entry)
            bytes += entry.data.count
            guard bytes >= Self.messageBytes || index == end else { continue }
            envelope.message.body = .append(append)
            add(envelope)
            // The answer to the first part is enough to continue.
            if isRepeat { return }
            append.previousIndex = index
            append.previousTerm = entry.term
            append.entries = []
            bytes = 0
        }
    }

    /// - Parameter isBallotStored: no message leaves before the term and the vote that it depends on are synced.
    mutating func flush(isBallotStored: Bool) {
        guard isBallotStored else { return held.removeFirst(max(0, held.count - Self.maxHeld)) }
        var previous: RaftMessage?
        var bytes: [UInt8] = []
        for envelope in held {
            guard let transport, transport.backlog(to: envelope.id) < Self.maxBacklog else { continue }
            // Followers that are level get the same message, and share its bytes.
            if previous?.isSameAppend(as: envelope.message) != true { bytes = envelope.message.encoded(using: scratch) }
            previous = envelope.message
            transport.send(bytes, to: envelope.id, name: envelope.name)
        }
        held.removeAll(keepingCapacity: true)
    }
}
