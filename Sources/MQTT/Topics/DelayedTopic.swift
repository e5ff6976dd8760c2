package import Buffers

/// `$delayed/seconds/topic`, taken apart. [EMQX: delayed publish]
package enum DelayedTopic {
    /// Not of this form: an ordinary topic.
    case none
    /// Begins like one, and has no number, no topic, a time too far away, or a second prefix: that would hide the topic from access lists.
    case malformed
    /// - dueAt: milliseconds since 1970.
    case delayed(topic: Bytes, dueAt: Int64)

    /// The longest delay, in seconds. A larger number is a time: seconds since 1970.
    package static let longest: Int64 = 42_949_670

    /// - Parameter now: milliseconds since 1970.
    package init(_ bytes: Bytes, now: Int64) {
        guard bytes.starts(with: "$delayed/".utf8) else {
            self = .none
            return
        }
        self = .malformed
        var position = "$delayed/".utf8.count
        let start = position
        var number: Int64 = 0
        while position < bytes.count, bytes[position] &- 0x30 < 10 {
            number = number * 10 + Int64(bytes[position] - 0x30)
            position += 1
            // Twelve digits are years beyond any time that is near enough.
            if position - start > 12 { return }
        }
        guard position > start, position + 1 < bytes.count, bytes[position] == UInt8(ascii: "/") else { return }
        let topic = Bytes(rebasing: bytes[(position + 1)...])
        guard !topic.starts(with: "$delayed/".utf8) else { return }
        if number <= Self.longest {
            self = .delayed(topic: topic, dueAt: now + number * 1000)
        } else if (now / 1000 - Self.longest...now / 1000 + Self.longest).contains(number) {
            self = .delayed(topic: topic, dueAt: number * 1000)
        }
    }
}
