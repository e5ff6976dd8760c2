import Buffers

extension Duration {
    /// Saturating.
    package var nanoseconds: Int64 {
        let (seconds, attoseconds) = components
        let (product, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        return overflow ? (seconds < 0 ? .min : .max) : product.addingSaturating(attoseconds / 1_000_000_000)
    }
}

extension Int64 {
    /// In nanoseconds, like the next.
    package static var second: Int64 { 1_000_000_000 }
    package static var millisecond: Int64 { 1_000_000 }

    package func addingSaturating(_ other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? (other < 0 ? .min : .max) : sum
    }
}

extension Runtime {
    /// Monotonic. All times in this module are of this clock, unless they say otherwise.
    var nanoseconds: Int64 { read().uptimeNanoseconds }
}
