import Buffers
import Glibc
import Listeners
import Synchronization

/// Wakes shards a few milliseconds later: while publishers are paused, nothing else may come that would.
final class WakeTimer: @unchecked Sendable {  // everything under the mutex but the thread, which start and stop own
    private let waiting = Mutex<[ObjectIdentifier: Mailbox]>([:])
    private let semaphore = MonotonicSemaphore()
    private let stopping = Atomic<Bool>(false)
    private var thread: NamedThread?

    func wake(_ mailbox: Mailbox) {
        let isFirst = waiting.withLock { waiting in
            waiting[ObjectIdentifier(mailbox)] = mailbox
            return waiting.count == 1
        }
        if isFirst { semaphore.signal() }
    }

    func start() throws(TransportError) {
        thread = try NamedThread("wake-timer", orThrow: TransportError.noThread) { [self] in
            while !stopping.load(ordering: .acquiring) {
                guard semaphore.wait(milliseconds: 60_000) else { continue }
                usleep(5000)
                wakeWaiting()
            }
        }
    }

    func wakeWaiting() {
        let due = waiting.withLock { waiting in
            defer { waiting.removeAll(keepingCapacity: true) }
            return Array(waiting.values)
        }
        for mailbox in due { mailbox.wake() }
    }

    func stop() {
        stopping.store(true, ordering: .releasing)
        semaphore.signal()
        thread?.join()
    }
}
