/// One reading of both clocks.
package struct ClockReading: Sendable {
    /// Monotonic.
    package var uptimeNanoseconds: Int64
    /// Since 1970.
    package var wallNanoseconds: Int64

    package init(uptimeNanoseconds: Int64, wallNanoseconds: Int64) {
        self.uptimeNanoseconds = uptimeNanoseconds
        self.wallNanoseconds = wallNanoseconds
    }

    /// Monotonic milliseconds.
    package var now: Int64 { uptimeNanoseconds / 1_000_000 }
    /// Milliseconds since 1970.
    package var wall: Int64 { wallNanoseconds / 1_000_000 }
}

/// A node's clock. Callable from any thread.
package protocol TimeSource: AnyObject, Sendable {
    func read() -> ClockReading
    /// Monotonic milliseconds.
    var now: Int64 { get }
}
