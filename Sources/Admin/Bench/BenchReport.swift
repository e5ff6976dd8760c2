package import MQTTClient

/// The counts of a run, so far or final.
package struct BenchReport: Sendable {
    package struct Connections: Sendable {
        package var requested = 0
        /// Accepted by the broker and, for a subscriber, subscribed.
        package var established = 0
        package var failed = 0
        /// Established, and closed before the end of the run.
        package var dropped = 0
        package var elapsed = Nanoseconds(0)
        package var latency = Histogram()
    }

    package struct Publishing: Sendable {
        package var sent = 0
        package var bytes = 0
        package var acknowledged = 0
        /// Answered with an error reason code.
        package var rejected = 0
        package var unacknowledged = 0
        /// Due at the set rate, but still held back by flow control when the run ended.
        package var unsent = 0
        /// QoS 0 publishers whose last messages the broker may not have read when the drain timed out.
        package var unconfirmedPublishers = 0
        package var elapsed = Nanoseconds(0)
        package var latency = Histogram()
    }

    package struct Receiving: Sendable {
        package var received = 0
        package var bytes = 0
        /// Deliveries that the run's own publishers should have caused.
        package var expected: Int?
        /// Nil if it cannot be known.
        package var lost: Int?
        package var duplicated = 0
        package var reordered = 0
        package var unstamped = 0
        /// Retained, or stamped by another run.
        package var foreign = 0
        /// Stamped, but beyond the audit's memory bounds.
        package var unchecked = 0
        /// False for a shared subscription, whose members receive independently.
        package var isOrdered = true
        package var latency = Histogram()
        var distinct = 0
        var duplicatedAtQoS2 = 0
        var firstTime = Nanoseconds(0)
        var lastTime = Nanoseconds(0)

        package var elapsed: Nanoseconds { lastTime - firstTime }
        package var hasStamps: Bool { distinct > 0 }
    }

    package var connections = Connections()
    package var publishing: Publishing?
    package var receiving: Receiving?
    /// The time since all clients connected, and the CPU time that this process used in it.
    package var elapsed = Nanoseconds(0)
    package var cpuTime = Nanoseconds(0)
    /// Why the run failed; empty if it did not.
    package var errors: [String] = []
    /// The clients whose sessions are to be removed.
    package var sessions: [String] = []
}
