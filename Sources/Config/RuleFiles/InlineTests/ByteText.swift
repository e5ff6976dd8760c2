import Buffers
package import ConfigSchema
import RuleEngine

/// Bytes written as text.
package enum ByteText {
    static let encodings = ["hex", "base64"]

    /// The encoding of a mapping such as `{hex: …}` or `{$base64: …}`; nil for any other node.
    package static func encoding(of node: YAMLNode) -> String? {
        guard let entries = node.entries, entries.count == 1, entries[0].value.text != nil else { return nil }
        return encodings.first { entries[0].name == $0 || entries[0].name == "$" + $0 }
    }

    /// - Parameter encoding: one of ``encodings``.
    package static func bytes(_ text: String, encoding: String) -> [UInt8]? {
        let output = OutputBuffer()
        let isValid = Array(text.utf8).withUnsafeBytes { WrittenBytes.decode($0, isHex: encoding == "hex", to: output) }
        return isValid ? Array(output.bytes) : nil
    }
}
