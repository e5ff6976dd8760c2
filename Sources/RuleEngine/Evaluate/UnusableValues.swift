internal import Buffers

/// The values that version 2 has taken as NULL because they have the wrong type, such as `"n/a"` for a number.
package struct UnusableValues {
    /// The type that was needed.
    package enum Wanted: String {
        case number = "a number"
        case integer = "an integer"
        case boolean = "a boolean"
        case array = "an array"
        case comparable = "comparable with the other value"
    }

    package private(set) var count = 0
    private var wanted = Wanted.number
    /// The latest value. Of what it points to, only ``text`` is kept.
    private var latest = Value.undefined
    private var text = SIMD32<UInt8>()

    /// Counts a value that is not NULL, without allocating.
    /// - Returns: NULL.
    @inline(never) @discardableResult
    package mutating func note(_ value: Value, wanted: Wanted) -> Value {
        count &+= 1
        self.wanted = wanted
        latest = value
        for (index, byte) in value.bytes.prefix(text.scalarCount).enumerated() { text[index] = byte }
        return .null
    }

    package mutating func reset() { count = 0 }

    /// Describes the latest one, as in `"n/a" is not a number`. It may show a part of a payload.
    package var example: String { "\(subject) is not \(wanted.rawValue)" }

    private var subject: String {
        switch latest.kind {
        case .string where latest.isBinary, .bitString: return "a byte string"
        case .string, .atom:
            let kept = (0..<min(Int(latest.count), text.scalarCount)).map { text[$0] }
            let output = OutputBuffer()
            (kept + (kept.count < latest.count ? Array("…".utf8) : [])).withUnsafeBytes {
                _ = JSON.appendString($0, to: output)
            }
            return output.description
        case .boolean: return "\(latest.isTrue)"
        case .integer: return "\(latest.integer)"
        case .float: return "\(latest.float)"
        case .bigInteger: return "a large integer"
        case .array: return "an array"
        case .object: return "an object"
        case .undefined, .null: return "null"
        }
    }
}
