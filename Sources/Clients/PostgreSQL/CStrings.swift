/// Calls `body` with the texts as a list of C strings that ends with a null pointer.
func withCStrings<Result>(
    _ texts: [[UInt8]?], _ body: (UnsafePointer<UnsafePointer<CChar>?>) -> Result
) -> Result {
    var joined: [CChar] = []
    var offsets: [Int?] = []
    for text in texts {
        offsets.append(text == nil ? nil : joined.count)
        joined += (text ?? []).lazy.map { CChar(truncatingIfNeeded: $0) }
        joined.append(0)
    }
    return joined.withUnsafeBufferPointer { buffer in
        body(offsets.map { $0.flatMap { buffer.baseAddress?.advanced(by: $0) } } + [nil])
    }
}
