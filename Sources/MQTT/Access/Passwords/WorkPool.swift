import Dispatch
import Synchronization

/// The threads that hash passwords: what takes milliseconds does not stop a shard.
///
/// Addresses take turns, so that who guesses passwords by the thousand waits behind himself and nobody else does. Bounded;
/// who comes when it is full is told so.
package final class WorkPool: Sendable {
    package typealias Work = @Sendable () -> Void

    private struct State: Sendable {
        var waiting = Turns<Work>()
        /// Waiting and under way.
        var count = 0
    }

    private let queues: [DispatchQueue]
    private let state = Mutex(State())
    private let turn = Atomic<Int>(0)
    private let capacity: Int

    init(threads: Int, capacity: Int) {
        queues = (0..<threads).map { DispatchQueue(label: "access-\($0)", qos: .utility) }
        self.capacity = capacity
    }

    /// - Parameter address: whom it is done for; one address gets three quarters of the places at most.
    /// - Returns: false when too much waits; `work` is not run then.
    package func submit(for address: String, _ work: @escaping Work) -> Bool {
        let isTaken = state.withLock { state in
            guard state.count < capacity, state.waiting.count(of: address) < capacity * 3 / 4 else { return false }
            state.waiting.append(work, for: address)
            state.count += 1
            return true
        }
        guard isTaken else { return false }
        let number = turn.wrappingAdd(1, ordering: .relaxed).newValue
        queues[(number & .max) % queues.count].async { [self] in
            state.withLock { $0.waiting.popFirst() }?()
            state.withLock { $0.count -= 1 }
        }
        return true
    }
}
