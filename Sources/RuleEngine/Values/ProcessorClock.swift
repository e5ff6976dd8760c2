internal import Buffers
internal import Glibc

/// The CPU time that bounds an evaluation. Tests use a manual clock, so that their results do not depend on the
/// machine's speed.
package struct ProcessorClock: Sendable {
    /// Nanoseconds that each reading adds to a manual clock; nil for the thread's clock.
    private let step: Int?
    private var manualTime = 0

    /// The CPU time of the calling thread.
    package static var thread: Self { Self(step: nil) }

    /// A clock that advances by `step` nanoseconds with each reading.
    package static func manual(step: Int) -> Self { Self(step: step) }

    /// Nanoseconds since an arbitrary start.
    mutating func read() -> Int {
        guard let step else { return Int(clockNanoseconds(CLOCK_THREAD_CPUTIME_ID)) }
        manualTime += step
        return manualTime
    }
}
