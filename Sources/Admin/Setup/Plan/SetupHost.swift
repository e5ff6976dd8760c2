import ConfigSchema

/// A DNS name or an IP address. It has only letters, digits and `.-:`, so it is safe in every file that is written.
struct SetupHost: Hashable, Sendable, Codable, CustomStringConvertible {
    /// Leaves room for the first part of a node's name, which has at most 255 bytes.
    private static let maxLength = 250

    static let loopback = [SetupHost(checked: "127.0.0.1"), SetupHost(checked: "::1")]

    /// In lower case, and without brackets.
    let description: String

    private init(checked text: String) { description = text }

    init(_ text: String) throws {
        let isBracketed = text.hasPrefix("[") && text.hasSuffix("]")
        if let address = NetworkAddress(isBracketed ? String(text.dropFirst().dropLast()) : text) {
            guard !Self.unusable.contains(where: { $0.contains(address) }) else {
                throw SetupError.usage("\(text) is not an address at which one machine can be reached.")
            }
            self.init(checked: address.text)
        } else if Self.isName(text) {
            self.init(checked: text.lowercased())
        } else {
            throw SetupError.usage(
                "\"\(text)\" is not a host name or an IP address. Write it like mqtt.example.com, 10.0.0.1 or fd00::1, without a port."
            )
        }
    }

    init(from decoder: any Decoder) throws { try self.init(try String(from: decoder)) }
    func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }

    /// Nil for a name.
    var address: NetworkAddress? { NetworkAddress(description) }
    var isLoopback: Bool {
        ["localhost", "::1"].contains(description) || address != nil && description.hasPrefix("127.")
    }
    /// As URLs and `scp` take it.
    var bracketed: String { description.contains(":") ? "[\(description)]" : description }

    func with(port: Int) -> String { "\(bracketed):\(port)" }

    /// Unspecified, multicast and link-local addresses.
    private static let unusable = ["0.0.0.0/8", "224.0.0.0/3", "::", "ff00::/8", "fe80::/10"].compactMap {
        AddressRange($0)
    }

    /// [RFC 1123 §2.1] A number as the last label is a mistyped address.
    private static func isName(_ text: String) -> Bool {
        let labels = text.split(separator: ".", omittingEmptySubsequences: false)
        return text.utf8.count <= maxLength && labels.last?.allSatisfy(\.isNumber) == false
            && labels.allSatisfy { label in
                (1...63).contains(label.count) && label.first != "-" && label.last != "-"
                    && label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
            }
    }
}
