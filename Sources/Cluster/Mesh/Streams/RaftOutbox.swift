import DequeModule
import Synchronization

/// The Raft messages for one member that its socket has not taken. Thread-safe.
final class RaftOutbox: Sendable {
    private struct State {
        var messages = Deque<[UInt8]>()
        /// The writer has been woken, and has not found the queue empty since.
        var isWriterAwake = false
    }

    private let limit: Int
    private let state = Mutex(State())
    /// Changed only with `state` locked.
    private let bytes = Atomic(0)
    /// Bytes of the last write, while the connection is still sending it. It may be a whole snapshot.
    let unflushed = Atomic(0)

    /// - Parameter limit: bytes above which further messages are dropped.
    init(limit: Int) { self.limit = limit }

    var backlog: Int { bytes.load(ordering: .relaxed) + unflushed.load(ordering: .relaxed) }
    var count: Int { state.withLock { $0.messages.count } }

    /// - Returns: whether the caller must wake the writer.
    func append(_ message: [UInt8]) -> Bool {
        state.withLock { state in
            guard backlog < limit else { return false }
            state.messages.append(message)
            bytes.add(message.count, ordering: .relaxed)
            return !exchange(&state.isWriterAwake, with: true)
        }
    }

    /// - Returns: the oldest message. After nil, the next ``append(_:)`` wakes the writer.
    func take() -> [UInt8]? {
        state.withLock { state in
            guard let message = state.messages.popFirst() else {
                state.isWriterAwake = false
                return nil
            }
            bytes.subtract(message.count, ordering: .relaxed)
            return message
        }
    }

    /// - Returns: whether messages remain. If not, the next ``append(_:)`` wakes the writer.
    func dropFirst(_ count: Int) -> Bool {
        state.withLock { state in
            bytes.subtract(state.messages.prefix(count).reduce(0) { $0 + $1.count }, ordering: .relaxed)
            state.messages.removeFirst(count)
            state.isWriterAwake = !state.messages.isEmpty
            return state.isWriterAwake
        }
    }
}
