import Buffers
import Glibc
import Storage
import Synchronization

/// One copy of a store over a stream between two cores, on a thread of its own. Thread-safe.
final class StreamTransfer: StoreTransfer {
    /// Milliseconds without progress after which the other core counts as gone.
    private static let timeout: Int64 = 15_000

    private let isCancelled = Atomic<Bool>(false)
    private let result = Mutex<Result<Void, StorageError>?>(nil)
    private let thread = Mutex<NamedThread?>(nil)

    /// Nil while it runs.
    var outcome: Result<Void, StorageError>? { result.withLock { $0 } }

    /// Takes the descriptor over, like the next.
    func send(_ copy: StoreCopy, to descriptor: Int32) {
        run(descriptor) { [self] () throws(StorageError) in
            try copy.send { bytes throws(StorageError) in
                try transfer(bytes.count, descriptor, event: POLLOUT) { done in
                    Glibc.send(
                        descriptor, bytes.baseAddress?.advanced(by: done), bytes.count - done,
                        Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
                }
            }
        }
    }

    /// - Parameter descriptor: nil if the other core could not be reached.
    func receive(from descriptor: Int32?, into directory: String) {
        guard let descriptor else { return result.withLock { $0 = .failure(Self.failure(ENOTCONN)) } }
        run(descriptor) { [self] () throws(StorageError) in
            try StoreCopy.receive(into: directory) { buffer throws(StorageError) in
                try transfer(buffer.count, descriptor, event: POLLIN) { done in
                    recv(descriptor, buffer.baseAddress?.advanced(by: done), buffer.count - done, Int32(MSG_DONTWAIT))
                }
            }
        }
    }

    /// Ends the transfer, and waits for its thread.
    func cancel() {
        isCancelled.store(true, ordering: .releasing)
        thread.withLock { $0.take() }?.join()
    }

    private func run(_ descriptor: Int32, _ body: @escaping @Sendable () throws(StorageError) -> Void) {
        thread.withLock { thread in
            do throws(StorageError) {
                guard !isCancelled.load(ordering: .acquiring) else { throw Self.failure(ECANCELED) }
                thread = try NamedThread("session-copy", orThrow: StorageError.noThread) { [self] in
                    let outcome = Result(catching: body)
                    close(descriptor)
                    result.withLock { $0 = outcome }
                }
            } catch {
                close(descriptor)
                result.withLock { $0 = .failure(error) }
            }
        }
    }

    private func transfer(
        _ count: Int, _ descriptor: Int32, event: Int32, _ step: (_ done: Int) -> Int
    ) throws(StorageError) {
        var (done, deadline) = (0, MonotonicClock.milliseconds + Self.timeout)
        while done < count {
            guard !isCancelled.load(ordering: .acquiring) else { throw Self.failure(ECANCELED) }
            let moved = step(done)
            if moved > 0 {
                (done, deadline) = (done + moved, MonotonicClock.milliseconds + Self.timeout)
                continue
            }
            guard moved < 0, errno == EAGAIN || errno == EINTR else {
                throw Self.failure(moved == 0 ? ECONNRESET : errno)
            }
            guard MonotonicClock.milliseconds < deadline else { throw Self.failure(ETIMEDOUT) }
            var request = pollfd(fd: descriptor, events: Int16(event), revents: 0)
            poll(&request, 1, 100)
        }
    }

    private static func failure(_ code: Int32) -> StorageError {
        .failed(operation: "copy", path: "the link", errno: code)
    }
}
