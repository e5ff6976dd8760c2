import Buffers
import Consensus
import DequeModule
import Sessions
import Synchronization

/// The committed entries that the store has not synced: Raft's state machine, and the queue to the log's thread.
///
/// Raft's snapshot is this queue and the number of the entry before it, so taking one never waits for the disk. A core
/// whose store ends before that number copies another core's. Thread-safe. [ADR-0032]
final class EntryLog: StateMachine {
    /// An encoded ``LogEntry``. It shares the memory of its Raft entry, unless it came in fragments.
    typealias Entry = ArraySlice<UInt8>

    struct UnknownSnapshot: Error, CustomStringConvertible {
        var description: String { "the session log's snapshot needs a newer version" }
    }

    /// Raft commands that are no ``LogEntry``.
    private enum Kind {
        /// Lineage and sequence of the store that the group was founded on. Only the first one counts.
        static let origin: UInt8 = 128
        /// The entry's size (8), the offset (8), and that part of it.
        static let fragment: UInt8 = 129
    }

    private struct State {
        /// 0 until the origin is known.
        var lineage: UInt64 = 0
        /// The sequence before the first of `entries`.
        var start: UInt64 = 0
        var entries: Deque<Entry> = []
        var bytes = 0
        /// The first entries, which the log's thread has taken.
        var taken = (count: 0, bytes: 0)
        var partial: [UInt8] = []
    }

    private static let format: UInt8 = 1
    /// With the headers, a fragment fills one Raft entry of ``DataGroup``.
    private static let fragmentBytes = (512 << 10) - 64
    /// Beyond this the entries are dropped, and the core copies a store instead.
    private static let maxBytes = 768 << 20
    private static let maxInlineBytes = 64 << 10

    private let state: Mutex<State>
    private let wake: @Sendable () -> Void

    /// - Parameter position: of a lone node's store; nil for a Raft group.
    init(after position: MachinePosition?, wake: @escaping @Sendable () -> Void) {
        state = Mutex(State(lineage: position?.lineage ?? 0, start: position?.sequence ?? 0))
        self.wake = wake
    }

    var hasOrigin: Bool { state.withLock { $0.lineage != 0 } }
    var untakenBytes: Int { state.withLock { $0.bytes - $0.taken.bytes } }
    var takenBytes: Int { state.withLock { $0.taken.bytes } }
    /// The sequence of the last committed entry.
    var head: UInt64 { state.withLock { $0.start + UInt64($0.entries.count) } }

    // MARK: Commands

    static func origin(_ position: MachinePosition) -> [UInt8] {
        OutputBuffer.encode { buffer in
            buffer.append(Kind.origin)
            buffer.append(littleEndian: position.lineage)
            buffer.append(littleEndian: position.sequence)
        }
    }

    /// Calls `body` with the Raft commands that carry an entry.
    static func split(_ entry: Bytes, _ body: ([UInt8]) -> Void) {
        guard entry.count > fragmentBytes else { return body(Array(entry)) }
        for offset in stride(from: 0, to: entry.count, by: fragmentBytes) {
            var command = OutputBuffer.encode { buffer in
                buffer.append(Kind.fragment)
                buffer.append(littleEndian: UInt64(entry.count))
                buffer.append(littleEndian: UInt64(offset))
            }
            command += Bytes(rebasing: entry[offset...].prefix(fragmentBytes))
            body(command)
        }
    }

    func append(_ command: ArraySlice<UInt8>) {
        let wasIdle = state.withLock { state in
            let wasIdle = state.entries.count == state.taken.count
            guard let entry = Self.entry(completedBy: command, &state), state.lineage != 0 else { return true }
            if state.bytes > Self.maxBytes {
                state = State(lineage: state.lineage, start: state.start + UInt64(state.entries.count))
            }
            state.entries.append(entry)
            state.bytes += entry.count
            return wasIdle
        }
        if wasIdle { wake() }
    }

    private static func entry(completedBy command: ArraySlice<UInt8>, _ state: inout State) -> Entry? {
        guard command.first == Kind.origin || command.first == Kind.fragment else {
            // A leader has failed in the middle of an entry.
            if !state.partial.isEmpty { state.partial = [] }
            return command
        }
        return command.withUnsafeBytes { bytes -> Entry? in
            var input = StoredReader(bytes)
            let (kind, first, second) = (input.byte(), input.integer(UInt64.self), input.integer(UInt64.self))
            guard kind == Kind.fragment else {
                if state.lineage == 0 { (state.lineage, state.start) = (first, second) }
                return nil
            }
            if second != state.partial.count { state.partial = [] }
            if second == 0 { state.partial.reserveCapacity(min(Int(clamping: first), maxBytes)) }
            if second == state.partial.count { state.partial += input.rest }
            return state.partial.count == first ? exchange(&state.partial, with: [])[...] : nil
        }
    }

    // MARK: The log's thread

    /// The next entries, about `maxBytes` of them. They stay here until they are released.
    /// - Parameter inlineAfter: takes only small batches, and only if they follow this sequence.
    /// - Returns: `after` is the sequence before the first; nil until the origin is known.
    func take(maxBytes: Int, inlineAfter: UInt64? = nil) -> (lineage: UInt64, after: UInt64, entries: [Entry])? {
        state.withLock { state in
            guard state.lineage != 0 else { return nil }
            let (after, limit) = (state.start + UInt64(state.taken.count), state.taken.bytes + maxBytes)
            if let inlineAfter {
                guard after == inlineAfter, state.bytes - state.taken.bytes < Self.maxInlineBytes,
                    state.entries[state.taken.count...].allSatisfy({ $0.first == LogEntry.batchKind })
                else { return nil }
            }
            var entries: [Entry] = []
            while state.taken.count < state.entries.count, state.taken.bytes < limit {
                let entry = state.entries[state.taken.count]
                entries.append(entry)
                state.taken = (state.taken.count + 1, state.taken.bytes + entry.count)
            }
            return (state.lineage, after, entries)
        }
    }

    /// Forgets the taken entries up to that sequence.
    func release(through sequence: UInt64) {
        state.withLock { state in
            while state.start < sequence, state.taken.count > 0, let entry = state.entries.popFirst() {
                state.start += 1
                state.bytes -= entry.count
                assert(state.taken.bytes >= entry.count, "Only taken entries are released.")
                state.taken = (state.taken.count - 1, state.taken.bytes - entry.count)
            }
        }
    }

    // MARK: StateMachine

    func apply(index: UInt64, command: ArraySlice<UInt8>) -> AppliedCommand {
        append(command)
        return .result([])
    }

    func encodeSnapshot() -> [[UInt8]] {
        let state = state.withLock { $0 }
        var snapshot = OutputBuffer.encode { buffer in
            buffer.append(Self.format)
            buffer.append(littleEndian: state.lineage)
            buffer.append(littleEndian: state.start)
            buffer.append(counted: state.partial)
            buffer.append(littleEndian: UInt32(state.entries.count))
        }
        // The entries are megabytes under load, so they are copied once.
        snapshot.reserveCapacity(snapshot.count + 4 * state.entries.count + state.bytes)
        for entry in state.entries {
            withUnsafeBytes(of: UInt32(entry.count).littleEndian) { snapshot += $0 }
            snapshot += entry
        }
        return [snapshot]
    }

    func restore(_ snapshot: [UInt8]) throws {
        let restored = try snapshot.withUnsafeBytes { bytes in
            var input = StoredReader(bytes)
            guard input.byte() == Self.format else { throw UnknownSnapshot() }
            var state = State(lineage: input.integer(), start: input.integer())
            state.partial = Array(input.counted())
            state.entries = Deque(input.list { Array($0.counted())[...] })
            state.bytes = state.entries.reduce(0) { $0 + $1.count }
            guard !input.hasFailed else { throw UnknownSnapshot() }
            return state
        }
        state.withLock { $0 = restored }
        wake()
    }
}
