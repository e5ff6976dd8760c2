package import Buffers
package import Sessions

/// What the leader tells a shard about the sessions that it holds or asks for.
package enum ShardEvent {
    case granted(epoch: UInt64, SessionImage)
    case grantedDelayed(Bytes)
    /// The epoch has ended. `client` is empty unless another connection is known to have taken the session.
    case revoked(epoch: UInt64, client: Bytes)
    /// Another node asks for the session.
    /// - isAccepted: that node has accepted the client without the log. Only with Clean Start.
    case wanted(epoch: UInt64, client: Bytes, by: Holder, isCleanStart: Bool, isAccepted: Bool)
    /// - isHolderUp: for ``Attach/Refusal/busy``, whether the holder can be asked.
    case refused(client: Bytes, Attach.Refusal, epoch: UInt64, isHolderUp: Bool)
    /// The stored bytes of the message that the following events are about.
    case body(Bytes)
    case deliver(epoch: UInt64, connection: UInt32, position: UInt64, QueueNote)
    /// The session's queue was full.
    case dropped(epoch: UInt64, client: Bytes, QueueNote)
    /// A message of an ended session. The holder reports it or passes it on, and acknowledges it.
    case drain(epoch: UInt64, client: Bytes, reason: UInt8, position: UInt64, QueueNote, wasSent: Bool)
    /// The message has found no persistent session. `group` is empty unless it was for a shared group.
    case unassigned(group: Bytes, Copies)
    /// - unfed: queued messages that the holder has not been fed. The other two are increments.
    case counts(epoch: UInt64, unfed: UInt32, enqueued: UInt32, dropped: UInt32)
    case discarded(count: UInt32, reason: UInt8)
    /// Some node may not route yet by the subscriptions in this node's batches from that one on; `.max` if all do.
    case unrouted(fromBatch: UInt64)
    /// A group's persistent members have changed. An empty name stands for all groups.
    case members(group: Bytes, GroupMembers)
    /// A QoS 0 message of a session that is about to be granted.
    case relayed(client: Bytes, QueueNote)
    /// A message for an ``UnsentRequest``.
    case unsent(epoch: UInt64, token: UInt64, position: UInt64, QueueNote)
    /// Ends the answer to an ``UnsentRequest``.
    /// - next: where the next request begins; `.max` at the queue's end.
    case unsentEnd(epoch: UInt64, token: UInt64, next: UInt64)
    /// The node's batches up to this one are committed. Added by the node itself, like the next two.
    case confirmed(UInt64)
    /// A leader has begun to serve the node. Refusals of the previous one may be lost.
    case welcomed
    /// The node has lost all its sessions and delayed messages. The outcome of its unconfirmed batches is unknown.
    case fenced

    /// In the place of a shard's number.
    static let allShards = UInt8.max

    package func append(to buffer: OutputBuffer) {
        func begin(_ kind: UInt8, _ number: UInt64) {
            buffer.append(kind)
            buffer.append(littleEndian: number)
        }
        func begin(_ kind: UInt8, bytes: Bytes) {
            buffer.append(kind)
            buffer.append(counted: bytes)
        }
        switch self {
        case .granted(let epoch, let image):
            begin(1, epoch)
            image.append(to: buffer)
        case .grantedDelayed(let value): begin(2, bytes: value)
        case .revoked(let epoch, let client):
            begin(3, epoch)
            buffer.append(counted: client)
        case .wanted(let epoch, let client, let holder, let isCleanStart, let isAccepted):
            begin(4, epoch)
            buffer.append(counted: client)
            holder.append(to: buffer)
            buffer.append(!isCleanStart ? 0 : isAccepted ? 2 : 1 as UInt8)
        case .refused(let client, let refusal, let epoch, let isHolderUp):
            begin(5, bytes: client)
            buffer.append(refusal.rawValue)
            buffer.append(littleEndian: epoch)
            buffer.append(flag: isHolderUp)
        case .body(let body): begin(6, bytes: body)
        case .deliver(let epoch, let connection, let position, let note):
            begin(7, epoch)
            buffer.append(littleEndian: connection)
            buffer.append(littleEndian: position)
            buffer.append(littleEndian: note.rawValue)
        case .dropped(let epoch, let client, let note):
            begin(8, epoch)
            buffer.append(counted: client)
            buffer.append(littleEndian: note.rawValue)
        case .drain(let epoch, let client, let reason, let position, let note, let wasSent):
            begin(9, epoch)
            buffer.append(counted: client)
            buffer.append(reason)
            buffer.append(littleEndian: position)
            buffer.append(littleEndian: note.rawValue)
            buffer.append(flag: wasSent)
        case .unassigned(let group, .unknown): begin(10, bytes: group)
        case .unassigned(let group, let copies): begin(copies == .one ? 21 : 22, bytes: group)
        case .counts(let epoch, let unfed, let enqueued, let dropped):
            begin(11, epoch)
            buffer.append(littleEndian: unfed)
            buffer.append(littleEndian: enqueued)
            buffer.append(littleEndian: dropped)
        case .discarded(let count, let reason):
            buffer.append(12 as UInt8)
            buffer.append(littleEndian: count)
            buffer.append(reason)
        case .unrouted(let batch): begin(16, batch)
        case .members(let group, let members):
            begin(17, bytes: group)
            members.append(to: buffer)
        case .relayed(let client, let note):
            begin(18, bytes: client)
            buffer.append(littleEndian: note.rawValue)
        case .unsent(let epoch, let token, let position, let note):
            begin(19, epoch)
            buffer.append(littleEndian: token)
            buffer.append(littleEndian: position)
            buffer.append(littleEndian: note.rawValue)
        case .unsentEnd(let epoch, let token, let next):
            begin(20, epoch)
            buffer.append(littleEndian: token)
            buffer.append(littleEndian: next)
        case .confirmed(let number): begin(13, number)
        case .welcomed: buffer.append(15 as UInt8)
        case .fenced: buffer.append(14 as UInt8)
        }
    }

    /// - Returns: nil for bytes that are no event.
    package init?(_ input: inout StoredReader) {
        switch input.byte() {
        case 1: self = .granted(epoch: input.integer(), SessionImage(&input))
        case 2: self = .grantedDelayed(input.counted())
        case 3: self = .revoked(epoch: input.integer(), client: input.counted())
        case 4:
            let (epoch, client, holder, kind) = (
                input.integer(UInt64.self), input.counted(), Holder(&input), input.byte()
            )
            self = .wanted(epoch: epoch, client: client, by: holder, isCleanStart: kind != 0, isAccepted: kind == 2)
        case 5:
            self = .refused(
                client: input.counted(), Attach.Refusal(rawValue: input.byte()) ?? .busy, epoch: input.integer(),
                isHolderUp: input.flag())
        case 6: self = .body(input.counted())
        case 7:
            self = .deliver(
                epoch: input.integer(), connection: input.integer(), position: input.integer(),
                QueueNote(rawValue: input.integer()))
        case 8: self = .dropped(epoch: input.integer(), client: input.counted(), QueueNote(rawValue: input.integer()))
        case 9:
            self = .drain(
                epoch: input.integer(), client: input.counted(), reason: input.byte(), position: input.integer(),
                QueueNote(rawValue: input.integer()), wasSent: input.flag())
        case 10: self = .unassigned(group: input.counted(), .unknown)
        case 11:
            self = .counts(
                epoch: input.integer(), unfed: input.integer(), enqueued: input.integer(), dropped: input.integer())
        case 12: self = .discarded(count: input.integer(), reason: input.byte())
        case 13: self = .confirmed(input.integer())
        case 15: self = .welcomed
        case 14: self = .fenced
        case 16: self = .unrouted(fromBatch: input.integer())
        case 17: self = .members(group: input.counted(), GroupMembers(&input))
        case 18: self = .relayed(client: input.counted(), QueueNote(rawValue: input.integer()))
        case 19:
            self = .unsent(
                epoch: input.integer(), token: input.integer(), position: input.integer(),
                QueueNote(rawValue: input.integer()))
        case 20: self = .unsentEnd(epoch: input.integer(), token: input.integer(), next: input.integer())
        case 21: self = .unassigned(group: input.counted(), .one)
        case 22: self = .unassigned(group: input.counted(), .several)
        default: return nil
        }
        if input.hasFailed { return nil }
    }
}
