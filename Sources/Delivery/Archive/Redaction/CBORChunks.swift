/// CBOR's text strings of indefinite length, whose chunks may divide a name. [RFC 8949 §3.2.3]
enum CBORChunks {
    static let start: UInt8 = 0x7F

    /// Removes the chunks' headers in place. The payload may be truncated, and need not be CBOR.
    /// - Returns: the new length.
    static func join(_ bytes: UnsafeMutableRawBufferPointer) -> Int {
        var offset = 0
        var count = 0
        var isInString = false
        while offset < bytes.count {
            var kept = offset..<offset + 1
            if isInString, let content = chunk(in: bytes, at: offset) {
                kept = content
            } else {
                isInString = bytes[offset] == start
            }
            for index in kept {
                bytes[count] = bytes[index]
                count += 1
            }
            offset = kept.upperBound
        }
        return count
    }

    /// The content of the chunk whose header is at `offset`.
    private static func chunk(in bytes: UnsafeMutableRawBufferPointer, at offset: Int) -> Range<Int>? {
        let header = bytes[offset]
        guard (0x60...0x7B).contains(header) else { return nil }
        let first = offset + 1 + (header < 0x78 ? 0 : 1 << Int(header - 0x78))
        guard first <= bytes.count else { return nil }
        let length =
            header < 0x78 ? UInt64(header - 0x60) : bytes[offset + 1..<first].reduce(0) { $0 << 8 | UInt64($1) }
        let content = first..<first + min(Int(clamping: length), bytes.count - first)
        // If this is no chunk, it must not swallow the start of a real string.
        return bytes[content].contains(start) ? nil : content
    }
}
