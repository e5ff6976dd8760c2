import Buffers
import Control
import Dispatch
import Synchronization

/// Blocking work on a thread of its own, so that a frozen node or disk cannot hold up the command. Work that misses its
/// deadline ends with the process.
final class BackgroundWork<Value: Sendable>: Sendable {
    private let result = Mutex<Result<Value, ControlError>?>(nil)
    private let done = DispatchSemaphore(value: 0)
    private let deadline: DispatchTime
    private let seconds: Int

    init(seconds: Int, _ work: @escaping @Sendable () throws -> Value) {
        self.seconds = seconds
        deadline = .now() + .seconds(seconds)
        do throws(ControlError) {
            try NamedThread("doctor", orThrow: { ControlError(.failed, "cannot start a thread: error \($0)") }) {
                self.finish(Result { try work() }.mapError { ControlError($0) })
            }.detach()
        } catch { finish(.failure(error)) }
    }

    /// Call it once.
    func wait() -> Result<Value, ControlError> {
        _ = done.wait(timeout: deadline)
        return result.withLock { $0 } ?? .failure(ControlError(.unreachable, "no answer came in \(seconds) s"))
    }

    private func finish(_ outcome: Result<Value, ControlError>) {
        result.withLock { $0 = outcome }
        done.signal()
    }
}
