import Buffers

/// Shows a place in a payload, which may be any bytes.
enum PayloadPicture {
    /// Two lines: the bytes around the place, others than printable ASCII as dots, and a caret below it.
    static func text(_ payload: [UInt8], at offset: Int) -> String {
        let offset = min(max(offset, 0), payload.count)
        let start = max(0, offset - 40)
        let end = min(payload.count, offset + 30)
        let shown = payload[start..<end].map { (0x20...0x7E).contains($0) ? Character(Unicode.Scalar($0)) : "." }
        let (head, tail) = (start > 0 ? "…" : "", end < payload.count ? "…" : "")
        return "  \(head)\(String(shown))\(tail)\n  " + String(repeating: " ", count: offset - start + head.count)
            + "^\n"
    }

    /// The same with each byte in hexadecimal.
    static func hex(_ payload: [UInt8], at offset: Int) -> String {
        let offset = min(max(offset, 0), payload.count)
        let start = max(0, offset - 16)
        let end = min(payload.count, offset + 8)
        let head = start > 0 ? "… " : ""
        let shown = payload[start..<end].map { [$0].hexadecimal }.joined(separator: " ")
        let indent = String(repeating: " ", count: (offset - start) * 3 + head.count)
        return "  \(head)\(shown)\(end < payload.count ? " …" : "")\n  \(indent)^\n"
    }
}
