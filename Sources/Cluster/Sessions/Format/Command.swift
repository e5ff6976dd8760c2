package import Buffers
package import RowQueue

/// What a node asks of the ``SessionMachine``. A command names a session by its epoch, and does nothing unless the node
/// still holds the session under that epoch. `Bytes` point into the encoded batch.
///
/// Commands are stored in the Raft log: a kind's number and layout never change.
package enum Command {
    case attach(Attach)
    /// Passes a session on to the node that asked for it. `epoch` is 0 if the session has ended.
    case handOver(epoch: UInt64, client: [UInt8], to: Holder)
    case update(epoch: UInt64, SessionStatus, record: [UInt8])
    /// - reportsDrops: the holder wants the queued messages, to raise their events.
    case delete(epoch: UInt64, reason: UInt8, sentBelow: UInt64, reportsDrops: Bool)
    /// The node has heard that it lost a session.
    case forget(epoch: UInt64)
    case subscribe(epoch: UInt64, StoredSubscription)
    case unsubscribe(epoch: UInt64, filter: [UInt8])
    /// The client's QoS 2 message was accepted, and awaits its PUBREL.
    case beginFlow(epoch: UInt64, identifier: UInt16)
    /// The same, and sets ``SessionImage/lastFlowNumber``, whose low 16 bits are the identifier.
    case beginNumberedFlow(epoch: UInt64, number: UInt64)
    case endFlow(epoch: UInt64, identifier: UInt16)
    /// The next command is skipped unless the node holds the session. It ties a row, an input or a delayed message to the
    /// flow of its QoS 2 message, which the client sends again to the next holder.
    case ifHeld(epoch: UInt64)
    case acknowledge(epoch: UInt64, Range<UInt64>)
    /// PUBREC, and then PUBCOMP.
    case received(epoch: UInt64, identifier: UInt16, position: UInt64)
    case completed(epoch: UInt64, identifier: UInt16)
    case publish(Publish)
    /// Advances ``SessionState/firstUnreported``; `.max` clears it.
    case reported(epoch: UInt64, below: UInt64)
    /// Queues a retained message for a new subscription.
    case enqueue(epoch: UInt64, qos: UInt8, identifier: UInt32, body: Bytes)
    /// A change of the retained messages, which every core passes to its node.
    case retain(Bytes)
    case delay(key: Bytes, value: Bytes)
    case undelay(key: Bytes)
    case sink(RowCommand)
    /// The next command is skipped unless it is the next step of that import.
    case importStep(source: UInt64, number: UInt64)
    /// All steps of the import are skipped from here on.
    case importEnd(source: UInt64)
    /// - origin: names the node that had the session; see ``Publish/origin``.
    case importSession(SessionImage, origin: UInt64)
    /// A message of the session that was imported last.
    case importMessage(position: UInt64, QueueNote, body: Bytes)
    /// Like ``delay(key:value:)``, but the node is granted the message, and so learns that the command was applied.
    case importDelayed(key: Bytes, value: Bytes)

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
        case .attach(let attach):
            buffer.append(1 as UInt8)
            attach.append(to: buffer)
        case .handOver(let epoch, let client, let holder):
            begin(2, epoch)
            buffer.append(counted: client)
            holder.append(to: buffer)
        case .update(let epoch, let status, let record):
            begin(3, epoch)
            status.append(to: buffer)
            buffer.append(counted: record)
        case .delete(let epoch, let reason, let sentBelow, let reportsDrops):
            begin(4, epoch)
            buffer.append(reason)
            buffer.append(littleEndian: sentBelow)
            buffer.append(flag: reportsDrops)
        case .forget(let epoch): begin(5, epoch)
        case .subscribe(let epoch, let subscription):
            begin(6, epoch)
            subscription.append(to: buffer)
        case .unsubscribe(let epoch, let filter):
            begin(7, epoch)
            buffer.append(counted: filter)
        case .beginFlow(let epoch, let identifier):
            begin(8, epoch)
            buffer.append(littleEndian: identifier)
        case .beginNumberedFlow(let epoch, let number):
            begin(25, epoch)
            buffer.append(littleEndian: number)
        case .ifHeld(let epoch): HolderCondition.append(epoch: epoch, to: buffer)
        case .endFlow(let epoch, let identifier):
            begin(9, epoch)
            buffer.append(littleEndian: identifier)
        case .acknowledge(let epoch, let positions):
            begin(10, epoch)
            buffer.append(range: positions)
        case .received(let epoch, let identifier, let position):
            begin(11, epoch)
            buffer.append(littleEndian: identifier)
            buffer.append(littleEndian: position)
        case .completed(let epoch, let identifier):
            begin(12, epoch)
            buffer.append(littleEndian: identifier)
        case .publish(let publish):
            buffer.append(13 as UInt8)
            publish.append(to: buffer)
        case .reported(let epoch, let position):
            begin(32, epoch)
            buffer.append(littleEndian: position)
        case .enqueue(let epoch, let qos, let identifier, let body):
            begin(14, epoch)
            buffer.append(qos)
            buffer.append(littleEndian: identifier)
            buffer.append(counted: body)
        case .retain(let change): begin(15, bytes: change)
        case .delay(let key, let value):
            begin(16, bytes: key)
            buffer.append(counted: value)
        case .undelay(let key): begin(17, bytes: key)
        case .sink(let command): command.append(to: buffer)
        case .importStep(let source, let number):
            begin(19, source)
            buffer.append(littleEndian: number)
        case .importEnd(let source): begin(20, source)
        case .importSession(let image, let origin):
            buffer.append(21 as UInt8)
            image.append(to: buffer)
            buffer.append(littleEndian: origin)
        case .importMessage(let position, let note, let body):
            begin(22, position)
            buffer.append(littleEndian: note.rawValue)
            buffer.append(counted: body)
        case .importDelayed(let key, let value):
            begin(23, bytes: key)
            buffer.append(counted: value)
        }
    }

    /// - Returns: nil for a command of a later version, or a truncated one.
    package init?(_ input: inout StoredReader) {
        switch input.byte() {
        case 1: self = .attach(Attach(&input))
        case 2: self = .handOver(epoch: input.integer(), client: Array(input.counted()), to: Holder(&input))
        case 3: self = .update(epoch: input.integer(), SessionStatus(&input), record: Array(input.counted()))
        case 4:
            self = .delete(
                epoch: input.integer(), reason: input.byte(), sentBelow: input.integer(), reportsDrops: input.flag())
        case 5: self = .forget(epoch: input.integer())
        case 6: self = .subscribe(epoch: input.integer(), StoredSubscription(&input))
        case 7: self = .unsubscribe(epoch: input.integer(), filter: Array(input.counted()))
        case 8: self = .beginFlow(epoch: input.integer(), identifier: input.integer())
        case 9: self = .endFlow(epoch: input.integer(), identifier: input.integer())
        case 10: self = .acknowledge(epoch: input.integer(), input.range())
        case 11: self = .received(epoch: input.integer(), identifier: input.integer(), position: input.integer())
        case 12: self = .completed(epoch: input.integer(), identifier: input.integer())
        case 13: self = .publish(Publish(&input))
        case 14:
            self = .enqueue(
                epoch: input.integer(), qos: input.byte(), identifier: input.integer(), body: input.counted())
        case 15: self = .retain(input.counted())
        case 16: self = .delay(key: input.counted(), value: input.counted())
        case 17: self = .undelay(key: input.counted())
        case RowCommand.kind:
            guard let command = RowCommand(&input) else { return nil }
            self = .sink(command)
        case 19: self = .importStep(source: input.integer(), number: input.integer())
        case 20: self = .importEnd(source: input.integer())
        case 21: self = .importSession(SessionImage(&input), origin: input.integer())
        case 22:
            self = .importMessage(
                position: input.integer(), QueueNote(rawValue: input.integer()), body: input.counted())
        case 23: self = .importDelayed(key: input.counted(), value: input.counted())
        case HolderCondition.kind: self = .ifHeld(epoch: input.integer())
        case 25: self = .beginNumberedFlow(epoch: input.integer(), number: input.integer())
        case 32: self = .reported(epoch: input.integer(), below: input.integer())
        default: return nil
        }
        if input.hasFailed { return nil }
    }
}
