public import Buffers

/// Operations on a label: one or more consecutive levels of a filter, with the slashes between them.
@usableFromInline
enum FilterLabel {
    enum Level {
        case singleLevel, multiLevel
        case literal(Bytes)
    }

    @inlinable static var separator: UInt8 { UInt8(ascii: "/") }

    @inlinable @inline(__always)
    static func level(of levels: Bytes, from start: Int) -> Bytes {
        var end = start
        while end < levels.count, levels[end] != separator { end &+= 1 }
        return Bytes(start: levels.baseAddress?.advanced(by: start), count: end &- start)
    }

    /// The leading levels that one node takes: 64 bytes of them, or one longer level. A node keeps its allocation when it
    /// is split, so this bounds what each split wastes.
    static func head(of levels: Bytes) -> Bytes {
        guard levels.count > 64 else { return levels }
        return Bytes(rebasing: levels[..<(levels[...64].lastIndex(of: separator) ?? level(of: levels, from: 0).count)])
    }

    static func firstLevel(of label: Bytes) -> Level {
        let level = level(of: label, from: 0)
        if level.elementsEqual("+".utf8) { return .singleLevel }
        return level.elementsEqual("#".utf8) ? .multiLevel : .literal(level)
    }

    /// The length in bytes of the whole levels with which both begin. Their first levels are equal.
    static func commonLevels(_ a: Bytes, _ b: Bytes) -> Int {
        var (position, shared) = (0, 0)
        while position < min(a.count, b.count), a[position] == b[position] {
            if a[position] == separator { shared = position }
            position += 1
        }
        let endsLevel = { (label: Bytes) in position == label.count || label[position] == separator }
        return endsLevel(a) && endsLevel(b) ? position : shared
    }

    /// Matches a label against the topic's levels from `start` on.
    /// - Returns: where the matched levels end: at a slash, or at the end of the topic. Nil if they do not match.
    @inlinable @inline(__always)
    static func match(_ label: Bytes, _ topic: Bytes, from start: Int) -> Int? {
        var position = start
        for index in 0..<label.count {
            switch label[index] {
            case UInt8(ascii: "+"): position &+= level(of: topic, from: position).count
            case UInt8(ascii: "#"): return topic.count
            case let byte where position < topic.count:
                guard topic[position] == byte else { return nil }
                position &+= 1
            case let byte:
                // `a/#` matches `a` too. [MQTT-4.7.1-2]
                let isBeforeMultiLevel = byte == separator && index &+ 2 == label.count
                return isBeforeMultiLevel && label[index &+ 1] == UInt8(ascii: "#") ? position : nil
            }
        }
        return position == topic.count || topic[position] == separator ? position : nil
    }
}
