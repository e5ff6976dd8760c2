import Buffers
import Glibc

/// Work on one socket at a time, which blocks only for the look-up of a host's name. Confined to one thread at a time.
package protocol RedisTask: AnyObject {
    associatedtype Outcome

    var wait: SocketWait { get }
    /// To be called at first, and then whenever ``wait`` has ended. A task is dropped after its outcome or an error.
    /// - Returns: nil if it has to wait.
    func advance() throws(RedisError) -> Outcome?
}

extension RedisTask {
    func runBlocking() throws(RedisError) -> Outcome {
        while true {
            if let outcome = try advance() { return outcome }
            wait.block()
        }
    }
}

/// Ends when the socket is readable, or with `writes` writable, or at the deadline.
package struct SocketWait {
    package let descriptor: Int32
    package let writes: Bool
    /// Monotonic milliseconds.
    package let deadline: Int64

    package init(_ link: RedisLink?, deadline: Int64) {
        descriptor = link?.descriptor ?? -1
        writes = link?.wantsWrite ?? false
        self.deadline = deadline
    }

    /// It may end early.
    func block() {
        var socket = pollfd(fd: descriptor, events: Int16(writes ? POLLIN | POLLOUT : POLLIN), revents: 0)
        poll(&socket, 1, Int32(clamping: max(0, deadline - MonotonicClock.milliseconds)))
    }
}
