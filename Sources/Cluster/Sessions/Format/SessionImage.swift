package import Buffers

/// What a holder tells the machine about a session.
package struct SessionStatus: Equatable, Sendable {
    /// The authenticated user; nobody else gets the session.
    package var owner: [UInt8]?
    /// It has subscriptions and a queue in the machine. Once set, it stays set.
    package var isPersistent = false
    package var isOnline = false
    package var shard: UInt8 = 0
    /// Numbers the connections under one epoch, so that the holder can ignore messages fed for an earlier one.
    package var connection: UInt32 = 0
    /// Messages that may be in flight. They do not count against the queue's limits.
    package var maxInflight: UInt16 = 0
    /// Messages that the holder is fed: those in flight, and some ahead. They are never dropped.
    package var window: UInt16 = 0
    /// Messages below this position may have been sent to the client. They are never dropped.
    package var sentBelow: UInt64 = 0
    /// Milliseconds since 1970 of the client's last CONNECT.
    package var connectedAt: Int64 = 0

    package init() {}

    init(_ input: inout StoredReader) {
        owner = input.optional().map { Array($0) }
        (isPersistent, isOnline, shard) = (input.flag(), input.flag(), input.byte())
        (connection, maxInflight, window) = (input.integer(), input.integer(), input.integer())
        (sentBelow, connectedAt) = (input.integer(), input.integer())
    }

    func append(to buffer: OutputBuffer) {
        buffer.append(optional: owner)
        buffer.append(flag: isPersistent)
        buffer.append(flag: isOnline)
        buffer.append(shard)
        buffer.append(littleEndian: connection)
        buffer.append(littleEndian: maxInflight)
        buffer.append(littleEndian: window)
        buffer.append(littleEndian: sentBelow)
        buffer.append(littleEndian: connectedAt)
    }
}

package struct StoredSubscription: Equatable, Sendable {
    /// As the client has it, with `$share/group/` or `$exclusive/`.
    package var filter: [UInt8]
    package var qos: UInt8
    package var noLocal = false
    package var retainAsPublished = false
    package var retainHandling: UInt8 = 0
    /// 0 for none.
    package var identifier: UInt32 = 0
    /// The filter that the client needs the right for; nil for an automatic subscription.
    package var claim: [UInt8]?

    package init(filter: [UInt8], qos: UInt8) { (self.filter, self.qos) = (filter, qos) }

    package init(_ input: inout StoredReader) {
        self.init(filter: Array(input.counted()), qos: input.byte() & 3)
        (noLocal, retainAsPublished, retainHandling) = (input.flag(), input.flag(), input.byte())
        identifier = input.integer()
        claim = input.optional().map { Array($0) }
    }

    package func append(to buffer: OutputBuffer) {
        buffer.append(counted: filter)
        buffer.append(qos)
        buffer.append(flag: noLocal)
        buffer.append(flag: retainAsPublished)
        buffer.append(retainHandling)
        buffer.append(littleEndian: identifier)
        buffer.append(optional: claim)
    }
}

/// A session without its messages, as it is granted to a holder or imported.
package struct SessionImage: Sendable {
    private enum Flag {
        static let endReason: UInt8 = 1
        static let flowNumber: UInt8 = 2
    }

    package var client: [UInt8]
    package var status = SessionStatus()
    /// The holder's own state: will, expiry, access. Empty for a new session.
    package var record: [UInt8] = []
    /// Set if the session has ended, and only its queue is left to be reported or passed on to shared groups.
    package var endReason: UInt8?
    package var subscriptions: [StoredSubscription] = []
    /// Outbound QoS 2 flows that await PUBCOMP, in the order of their PUBRECs.
    package var released: [UInt16] = []
    /// Inbound QoS 2 flows that await PUBREL.
    package var flows: [UInt16] = []
    /// Of the last ``Command/beginNumberedFlow(epoch:number:)``; 0 if there was none.
    package var lastFlowNumber: UInt64 = 0
    /// The queued messages below ``SessionStatus/sentBelow``.
    package var sent: [QueueEntry] = []

    package init(client: [UInt8]) { self.client = client }

    package init(_ input: inout StoredReader) {
        client = Array(input.counted())
        status = SessionStatus(&input)
        record = Array(input.counted())
        let flags = input.byte()
        endReason = flags & Flag.endReason != 0 ? input.byte() : nil
        lastFlowNumber = flags & Flag.flowNumber != 0 ? input.integer() : 0
        subscriptions = input.list { StoredSubscription(&$0) }
        released = input.list { $0.integer() }
        flows = input.list { $0.integer() }
        sent = input.list { QueueEntry(rawValue: $0.integer()) }
    }

    package func append(to buffer: OutputBuffer) {
        buffer.append(counted: client)
        status.append(to: buffer)
        buffer.append(counted: record)
        buffer.append((endReason == nil ? 0 : Flag.endReason) | (lastFlowNumber == 0 ? 0 : Flag.flowNumber))
        if let endReason { buffer.append(endReason) }
        if lastFlowNumber != 0 { buffer.append(littleEndian: lastFlowNumber) }
        buffer.append(list: subscriptions) { $0.append(to: buffer) }
        buffer.append(list: released) { buffer.append(littleEndian: $0) }
        buffer.append(list: flows) { buffer.append(littleEndian: $0) }
        buffer.append(list: sent) { buffer.append(littleEndian: $0.rawValue) }
    }
}

/// A queued message: its position (48 bits), and its ``QueueNote`` without the identifier.
package struct QueueEntry: Equatable, Sendable {
    package let rawValue: UInt64

    init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(position: UInt64, _ note: QueueNote) { rawValue = position << 16 | UInt64(note.rawValue & 0xFFFF) }

    package var position: UInt64 { rawValue >> 16 }
    package var note: QueueNote { QueueNote(rawValue: UInt32(rawValue & 0xFFFF)) }
}
