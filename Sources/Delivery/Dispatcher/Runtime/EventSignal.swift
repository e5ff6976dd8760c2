import Buffers
import CLinux
import Glibc
package import RowQueue

/// A flag that a thread waits for; an eventfd. Any thread.
package final class EventSignal: Sendable {
    package let descriptor: Int32

    package init() throws(SinkFailure) {
        descriptor = eventfd(0, O_NONBLOCK | O_CLOEXEC)
        guard descriptor >= 0 else { throw SinkFailure("cannot create an eventfd: \(errorText(errno))") }
    }

    deinit { close(descriptor) }

    /// It fails only if the counter is at its maximum, and then the flag is set anyway.
    package func signal() { eventfd_write(descriptor, 1) }

    /// - Returns: whether the flag is set. It stays set until ``clear()``.
    package func wait(nanoseconds: Int64) -> Bool {
        let deadline = MonotonicClock.nanoseconds.addingSaturating(nanoseconds)
        while true {
            var ready = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            let left = max(0, deadline - MonotonicClock.nanoseconds)
            let count = poll(&ready, 1, Int32(clamping: left.addingSaturating(.millisecond - 1) / .millisecond))
            if count >= 0 || errno != EINTR { return count > 0 }
        }
    }

    package func clear() {
        var count: eventfd_t = 0
        eventfd_read(descriptor, &count)
    }
}
