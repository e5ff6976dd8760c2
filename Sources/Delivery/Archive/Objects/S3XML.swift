/// Reads the few elements that an archive needs of S3's responses.
struct S3XML {
    private let bytes: ArraySlice<UInt8>

    init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

    func elements(_ name: String) -> [S3XML] {
        var rest = bytes
        var found: [S3XML] = []
        while let opening = rest.firstRange(of: "<\(name)>".utf8),
            let closing = rest[opening.upperBound...].firstRange(of: "</\(name)>".utf8)
        {
            found.append(S3XML(rest[opening.upperBound..<closing.lowerBound]))
            rest = rest[closing.upperBound...]
        }
        return found
    }

    /// The keys of archives have no character that XML escapes.
    func text(of name: String) -> String? { elements(name).first.map { String(decoding: $0.bytes, as: UTF8.self) } }

    /// Whether the document has not been cut off before the end of that element.
    func closes(_ name: String) -> Bool { bytes.suffix(256).firstRange(of: "</\(name)>".utf8) != nil }
}
