package import MQTTClient

/// Latencies in 58 KiB: 128 buckets for each power of two, so that a percentile is less than 1 % too high.
package struct Histogram: Sendable {
    private var buckets = [Int](repeating: 0, count: 58 * 128)
    package private(set) var count = 0
    package private(set) var maximum = Nanoseconds(0)

    /// A negative latency, which clocks of two machines can produce, counts as 0.
    mutating func record(_ latency: Nanoseconds) {
        let value = max(0, latency)
        let shift = max(0, Int.bitWidth - value.leadingZeroBitCount - 8)
        buckets[shift << 7 + value >> shift] += 1
        count += 1
        maximum = max(maximum, value)
    }

    package func percentile(_ percent: Double) -> Nanoseconds {
        var remaining = max(1, Int((Double(count) * percent / 100).rounded(.up)))
        for (index, bucket) in buckets.enumerated() {
            remaining -= bucket
            guard remaining <= 0 else { continue }
            let shift = max(0, index >> 7 - 1)
            return min(maximum, (index - shift << 7) << shift + (1 << shift - 1))
        }
        return maximum
    }
}
