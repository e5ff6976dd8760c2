internal import Buffers

/// Tells text from binary data.
enum ByteEncodings {
    static func isUTF8(_ bytes: Bytes) -> Bool {
        guard let start = bytes.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return true }
        let end = start + bytes.count
        var cursor = start
        while cursor < end {
            if end - cursor >= 8,
                UnsafeRawPointer(cursor).loadUnaligned(as: UInt64.self) & 0x8080_8080_8080_8080 == 0
            {
                cursor += 8
                continue
            }
            if cursor.pointee < 0x80 {
                cursor += 1
                continue
            }
            let step = utf8Step(cursor, end)
            guard step > 0 else { return false }
            cursor += step
        }
        return true
    }
}
