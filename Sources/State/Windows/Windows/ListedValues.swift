import RuleEngine

internal import Buffers

/// The arithmetic of the aggregates that need every value: distinct counts, percentiles and `collect`.
enum ListedValues {
    /// The encoded size of the array that `collect` gives.
    static let maxCollectedBytes = 1 << 20
    /// Digests are stored, so it never changes.
    static let seed = [UInt8](repeating: 0, count: 16).withUnsafeBytes { DigestSeed(bytes: $0) }

    static var tooLarge: EvaluationError {
        StateRejection.limit.error(
            "collect() has more than 1 MB, and is undefined for this window; collect less of each message")
    }

    /// Equal for values that `count(DISTINCT …)` counts once.
    static func digest(of value: Value, through buffer: OutputBuffer) -> KeyDigest {
        var value = value
        if value.kind == .float, let whole = Int(exactly: value.float) { value = .integer(whole) }
        if value.kind == .atom { value = .string(value.bytes) }
        buffer.removeAll()
        ValueCodec.append(value, to: buffer)
        return seed.digest(buffer.bytes)
    }

    /// Integers come before equal floats, so that a result does not depend on the order of arrival.
    static func precedes(_ first: Value, _ second: Value) -> Bool {
        let order = Operators.numberOrder(first, second)
        return order == 0 ? first.kind.rawValue < second.kind.rawValue : order < 0
    }

    /// - Parameter sorted: integers and floats.
    static func percentile(_ aggregate: WindowShape.Aggregate, of sorted: [Value]) throws(EvaluationError) -> Value {
        guard !sorted.isEmpty else { return .undefined }
        let count = Double(sorted.count)
        guard aggregate.function != .percentileDisc else {
            return sorted[max(0, sorted.count - Int(count - count * aggregate.fraction) - 1)]
        }
        let name = aggregate.function.rawValue
        let rank = (count - 1) * aggregate.fraction
        let low = try Operators.double(name, sorted[Int(rank)])
        let high = try Operators.double(name, sorted[Int(rank.rounded(.up))])
        return try Operators.finite(name, low + (high - low) * (rank - rank.rounded(.down)))
    }
}
