import Buffers

/// Which of a row's parameters are strings, so that a writer can tell `"42"` from `42`. It is the row's body, with one
/// bit for each parameter from the lowest on, and missing bits are 0. Version 0.3 writes no body and ignores one. This is a
/// stored format.
struct StringMarks {
    private var first: UInt64 = 0
    /// Allocated only for a statement with more than 64 parameters.
    private var later: [UInt8] = []

    mutating func set(_ index: Int) {
        guard index >= 64 else { return first |= 1 << UInt64(index) }
        while later.count <= index / 8 - 8 { later.append(0) }
        later[index / 8 - 8] |= 1 << UInt8(index % 8)
    }

    func append(to output: OutputBuffer) {
        guard first != 0 || !later.isEmpty else { return }
        let count = later.isEmpty ? 8 - first.leadingZeroBitCount / 8 : 8
        for byte in 0..<count { output.append(UInt8(truncatingIfNeeded: first >> UInt64(8 * byte))) }
        if !later.isEmpty { output.append(later) }
    }

    static func isSet(_ index: Int, in body: Bytes) -> Bool {
        index / 8 < body.count && body[index / 8] & (1 << UInt8(index % 8)) != 0
    }
}
