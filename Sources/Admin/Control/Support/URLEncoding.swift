import Buffers

/// Percent-encodes the bytes that a part of a URL cannot contain. [RFC 3986 §3.3, §3.4]
package enum URLEncoding {
    private static let pathPunctuation = "!$&'()*+,=@/"

    package static func query(_ text: String) -> String { encoded(text.utf8[...], keeping: pathPunctuation + ":;?") }

    /// A colon in the first segment is encoded, because it would end a scheme.
    package static func path(_ text: String) -> String {
        let slash = text.utf8.firstIndex(of: UInt8(ascii: "/")) ?? text.endIndex
        return encoded(text.utf8[..<slash], keeping: pathPunctuation)
            + encoded(text.utf8[slash...], keeping: pathPunctuation + ":")
    }

    private static func encoded(_ text: Substring.UTF8View, keeping punctuation: String) -> String {
        let output = OutputBuffer()
        Array(text).withUnsafeBytes { bytes in
            PercentEncoding.append(bytes, to: output) {
                PercentEncoding.isUnreserved($0) || punctuation.utf8.contains($0)
            }
        }
        return output.description
    }
}
