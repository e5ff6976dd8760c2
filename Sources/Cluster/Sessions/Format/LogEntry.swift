package import Buffers
package import RowQueue

/// One step of the ``SessionMachine``. The leader proposes all of them.
package enum LogEntry {
    /// A node's commands. Only the batch with the node's next number is applied.
    case batch(run: UInt64, number: UInt64, commands: Bytes)
    case register(Registration)
    /// Takes all sessions and delayed messages from a node, and spreads them over the heirs.
    case fence(run: UInt64, heirs: [UInt64])
    /// Changes nothing. A new leader knows by it that it has applied all that is committed.
    case barrier(token: UInt64)
    /// Removes a message that the leader's store cannot give back.
    case removeDamaged(epoch: UInt64, position: UInt64)
    /// Sets what each session's queue is compared with. It needs feature level 10. [ADR-0079]
    case room(Room)

    /// The first byte of an encoded batch.
    package static let batchKind: UInt8 = 1

    package var encoded: [UInt8] { OutputBuffer.encode(append) }

    package func append(to buffer: OutputBuffer) {
        switch self {
        case .batch(let run, let number, let commands):
            buffer.append(Self.batchKind)
            buffer.append(littleEndian: run)
            buffer.append(littleEndian: number)
            buffer.append(commands)
        case .register(let registration):
            buffer.append(2 as UInt8)
            registration.append(to: buffer)
        case .fence(let run, let heirs):
            buffer.append(3 as UInt8)
            buffer.append(littleEndian: run)
            buffer.append(list: heirs) { buffer.append(littleEndian: $0) }
        case .barrier(let token):
            buffer.append(4 as UInt8)
            buffer.append(littleEndian: token)
        case .removeDamaged(let epoch, let position):
            buffer.append(5 as UInt8)
            buffer.append(littleEndian: epoch)
            buffer.append(littleEndian: position)
        case .room(let room):
            buffer.append(6 as UInt8)
            room.append(to: buffer)
        }
    }

    package init?(_ bytes: Bytes) {
        var input = StoredReader(bytes)
        switch input.byte() {
        case Self.batchKind: self = .batch(run: input.integer(), number: input.integer(), commands: input.rest)
        case 2: self = .register(Registration(&input))
        case 3: self = .fence(run: input.integer(), heirs: input.list { $0.integer() })
        case 4: self = .barrier(token: input.integer())
        case 5: self = .removeDamaged(epoch: input.integer(), position: input.integer())
        case 6: self = .room(Room(&input))
        default: return nil
        }
        if input.hasFailed { return nil }
    }
}

/// Admits a node that has started or was fenced. It inherits what earlier runs of its name still hold.
package struct Registration: Equatable, Sendable {
    package var run: UInt64
    package var name: String
    /// Rises each time the node has been fenced.
    package var generation: UInt64 = 1
    /// The last batch that was confirmed to the node.
    package var confirmed: UInt64 = 0
    /// Earlier batches were made before the fence. Only their sink commands are applied.
    package var firstFreshBatch: UInt64 = 1

    package init(run: UInt64, name: String) { (self.run, self.name) = (run, name) }

    package init(_ input: inout StoredReader) {
        self.init(run: input.integer(), name: input.text())
        (generation, confirmed, firstFreshBatch) = (input.integer(), input.integer(), input.integer())
    }

    package func append(to buffer: OutputBuffer) {
        buffer.append(littleEndian: run)
        buffer.append(counted: name)
        for number in [generation, confirmed, firstFreshBatch] { buffer.append(littleEndian: number) }
    }
}
