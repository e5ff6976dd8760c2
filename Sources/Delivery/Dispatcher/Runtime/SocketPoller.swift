import Buffers
import Glibc
import RowQueue

/// The poller of a sink with a thread of its own. It waits for at most one descriptor of that sink.
///
/// `@unchecked Sendable`: all but ``wakeUp()`` is confined to that thread.
package final class SocketPoller: Poller, @unchecked Sendable {
    private let signal: EventSignal
    private var descriptors: [pollfd]
    private var handler: (() -> Void)?

    init() throws(SinkFailure) {
        signal = try EventSignal()
        descriptors = [signal.descriptor, -1].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
    }

    /// Replaces what is watched.
    /// - Parameter handler: called while the descriptor is readable, has failed, or with `writes` is writable.
    package func watch(_ descriptor: Int32, writes: Bool = false, handler: @escaping () -> Void) {
        descriptors[1] = pollfd(fd: descriptor, events: Int16(writes ? POLLIN | POLLOUT : POLLIN), revents: 0)
        self.handler = handler
    }

    package func unwatch() {
        descriptors[1].fd = -1
        handler = nil
    }

    package func wakeUp() { signal.signal() }

    package func run(until deadline: Int64) {
        let left = max(0, deadline - MonotonicClock.nanoseconds)
        guard left > 0 || handler != nil,
            poll(&descriptors, 2, Int32(clamping: left.addingSaturating(.millisecond - 1) / .millisecond)) > 0
        else { return }
        if descriptors[0].revents != 0 { signal.clear() }
        if descriptors[1].revents != 0, let handler { handler() }
    }

    package func shutDown() { unwatch() }
}
