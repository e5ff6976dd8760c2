package import Buffers

/// Changes the queues or the table of a row log. The bytes are borrowed.
///
/// Commands are stored in the Raft log: a kind's number and layout never change.
package enum RowCommand {
    /// Creates the named queue on first use, like the next.
    case append(queue: Bytes, note: UInt32, body: Bytes)
    case setMetadata(queue: Bytes, Bytes)
    case remove(queueID: UInt64, Range<UInt64>)
    case drop(queueID: UInt64)
    case put(key: Bytes, value: Bytes)
    case delete(key: Bytes)
    /// Drops a queue unless something has been appended at `end` or later.
    case dropIfUnchanged(queueID: UInt64, end: UInt64)
    /// Applies the commands, all or none: only if the queue exists and ends at `end`.
    case ifUnchanged(queueID: UInt64, end: UInt64, commands: Bytes)
    /// Removes entries whose effects are in the same batch. It is void with them if its node is fenced first.
    case take(queueID: UInt64, Range<UInt64>)

    /// The first byte, which tells it from the session log's other commands.
    package static let kind: UInt8 = 18
    /// Precedes a queue's name in the session store.
    package static let queuePrefix = UInt8(ascii: "q")
    package static let table: UInt32 = 8

    /// Whether it is void if its node is fenced first; see ``RowHeader/Flags/isExactlyOnce``.
    package var isExactlyOnce: Bool {
        if case .take = self { return true }
        guard case .append(let queue, let note, let body) = self, queue.count > 1 else { return false }
        if let part = StateName.Part(rawValue: queue[0]) { return part == .inputs && note == StateName.exactlyOnceNote }
        return RowFrame(checking: body)?.header.flags.contains(.isExactlyOnce) == true
    }

    package func append(to buffer: OutputBuffer) {
        buffer.append(Self.kind)
        switch self {
        case .append(let queue, let note, let body):
            buffer.append(1 as UInt8)
            buffer.append(counted: queue)
            buffer.append(littleEndian: note)
            buffer.append(counted: body)
        case .setMetadata(let queue, let metadata):
            buffer.append(2 as UInt8)
            buffer.append(counted: queue)
            buffer.append(counted: metadata)
        case .remove(let queueID, let positions):
            buffer.append(3 as UInt8)
            buffer.append(littleEndian: queueID)
            buffer.append(range: positions)
        case .drop(let queueID):
            buffer.append(4 as UInt8)
            buffer.append(littleEndian: queueID)
        case .put(let key, let value):
            buffer.append(5 as UInt8)
            buffer.append(counted: key)
            buffer.append(counted: value)
        case .delete(let key):
            buffer.append(6 as UInt8)
            buffer.append(counted: key)
        case .dropIfUnchanged(let queueID, let end):
            buffer.append(7 as UInt8)
            buffer.append(littleEndian: queueID)
            buffer.append(littleEndian: end)
        case .ifUnchanged(let queueID, let end, let commands):
            buffer.append(8 as UInt8)
            buffer.append(littleEndian: queueID)
            buffer.append(littleEndian: end)
            buffer.append(counted: commands)
        case .take(let queueID, let positions):
            buffer.append(9 as UInt8)
            buffer.append(littleEndian: queueID)
            buffer.append(range: positions)
        }
    }

    /// - Parameter input: after ``kind``.
    package init?(_ input: inout StoredReader) { self.init(&input, isNested: false) }

    private init?(_ input: inout StoredReader, isNested: Bool) {
        switch input.byte() {
        case 1: self = .append(queue: input.counted(), note: input.integer(), body: input.counted())
        case 2: self = .setMetadata(queue: input.counted(), input.counted())
        case 3: self = .remove(queueID: input.integer(), input.range())
        case 4: self = .drop(queueID: input.integer())
        case 5: self = .put(key: input.counted(), value: input.counted())
        case 6: self = .delete(key: input.counted())
        case 7: self = .dropIfUnchanged(queueID: input.integer(), end: input.integer())
        case 8 where !isNested:
            self = .ifUnchanged(queueID: input.integer(), end: input.integer(), commands: input.counted())
            guard case .ifUnchanged(_, _, let commands) = self, Self.list(commands, isNested: true) != nil else {
                return nil
            }
        case 9: self = .take(queueID: input.integer(), input.range())
        default: return nil
        }
    }

    /// Nil if one is unknown.
    /// - Parameter isNested: they are those of ``ifUnchanged(queueID:end:commands:)``, which does not nest.
    static func list(_ commands: Bytes, isNested: Bool = false) -> [RowCommand]? {
        var input = StoredReader(commands)
        var found: [RowCommand] = []
        while !input.isAtEnd {
            guard input.byte() == kind, let command = RowCommand(&input, isNested: isNested), !input.hasFailed else {
                return nil
            }
            found.append(command)
        }
        return found
    }
}
