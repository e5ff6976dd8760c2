package import Buffers
import Synchronization

/// A node's runtime, whose wall clock is the *cluster time*: a Unix time that all members share, whatever their system clocks
/// say. The mesh keeps it set; without one it is the system clock. Thread-safe. [ADR-0031]
package final class ClusterClock: Runtime {
    /// The value of ``offset`` while the system clock is used as it is.
    private static let noOffset = Int64.min
    /// Microseconds. A system clock that is so close to the cluster time is read instead, since it is more exact.
    static let precision: Int64 = 10_000

    /// Has the system clock.
    package let system: any Runtime
    /// The cluster time minus the monotonic clock, in microseconds.
    private let offset = Atomic(noOffset)
    private let hasClusterTime = Atomic(true)

    package init(_ system: any Runtime) { self.system = system }

    /// False from the start of a member until the cores' clocks agree, or another member has told it the time.
    package var isSynchronized: Bool { hasClusterTime.load(ordering: .acquiring) }

    /// The system clock minus the cluster time; nil unless it ``isSynchronized``.
    package var skewMilliseconds: Int64? {
        guard isSynchronized else { return nil }
        let reading = system.read()
        return reading.wall - corrected(reading).wall
    }

    /// - Parameter offset: nil for the system clock.
    func set(offset: Int64?, isSynchronized: Bool) {
        self.offset.store(offset ?? Self.noOffset, ordering: .releasing)
        hasClusterTime.store(isSynchronized, ordering: .releasing)
    }

    private func corrected(_ reading: ClockReading) -> ClockReading {
        let offset = offset.load(ordering: .acquiring)
        guard offset != Self.noOffset, abs(reading.wallOffset - offset) > Self.precision else { return reading }
        let wall = min(max(0, reading.uptimeMicroseconds + offset), ClockReport.maxTime)
        return ClockReading(uptimeNanoseconds: reading.uptimeNanoseconds, wallNanoseconds: wall * 1000)
    }

    // MARK: Runtime

    package func read() -> ClockReading { corrected(system.read()) }
    package var now: Int64 { system.now }
    package func random() -> UInt64 { system.random() }
    package func sleep(milliseconds: Int64) { system.sleep(milliseconds: milliseconds) }
    package func makeSemaphore() -> any TaskSemaphore { system.makeSemaphore() }

    package func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        system.run(name, body)
    }

    package func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool {
        system.startThread(name, body)
    }

    package func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue {
        system.makeQueue(name, isConcurrent: isConcurrent)
    }
}

extension ClockReading {
    var uptimeMicroseconds: Int64 { uptimeNanoseconds / 1000 }
    /// The wall clock minus the monotonic clock, in microseconds. It changes only when the wall clock is set.
    var wallOffset: Int64 { (wallNanoseconds - uptimeNanoseconds) / 1000 }
}
