import Buffers
import RuleEngine

/// Reads the values that a renderer has stored in a row's header part. Each is a 4-byte big-endian length, its bytes and a zero
/// byte; a missing one is the length 0xFFFFFFFF alone. This is a stored format.
struct RecordFields {
    fileprivate static var missing: UInt32 { .max }

    private var rest: Bytes

    init(_ bytes: Bytes) { rest = bytes }

    var isAtEnd: Bool { rest.count < 4 }

    /// Nil for a missing value, and after the last.
    mutating func next() -> Bytes? {
        guard !isAtEnd else { return nil }
        let length = rest.loadUnaligned(as: UInt32.self).bigEndian
        rest = Bytes(rebasing: rest[4...])
        guard length != Self.missing, length < rest.count else { return nil }
        defer { rest = Bytes(rebasing: rest[(Int(length) + 1)...]) }
        return Bytes(rebasing: rest[..<Int(length)])
    }

    mutating func nextNumber() -> Int64 {
        next().flatMap { $0.count == 8 ? $0.loadUnaligned(as: Int64.self).bigEndian : nil } ?? 0
    }
}

extension OutputBuffer {
    /// Makes a value for ``RecordFields`` of what `body` appends.
    @inline(__always)
    func appendField(_ body: () throws(EvaluationError) -> Void) throws(EvaluationError) {
        let mark = count
        append(bigEndian: UInt32(0))
        try body()
        let length = UInt32(truncatingIfNeeded: count - mark - 4)
        append(UInt8(0))
        UnsafeMutableRawBufferPointer(mutating: bytes).storeBytes(
            of: length.bigEndian, toByteOffset: mark, as: UInt32.self)
    }

    func appendField(_ value: Bytes?) {
        append(bigEndian: value.map { UInt32(truncatingIfNeeded: $0.count) } ?? RecordFields.missing)
        guard let value else { return }
        append(value)
        append(UInt8(0))
    }

    func appendField(number: Int64) { withUnsafeBytes(of: number.bigEndian) { appendField($0) } }
}

extension StoredValue {
    /// Null for a missing one.
    init(field: Bytes?) { self = field.map { .string(Array($0)) } ?? .null }
}
