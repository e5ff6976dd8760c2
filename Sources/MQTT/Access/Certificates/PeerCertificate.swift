import Buffers
import Cryptography

/// The names in a client's certificate, which TLS has verified before.
package struct PeerCertificate: Sendable, Equatable {
    /// The subject's last common name.
    package var commonName: String?
    /// `CN=device-1,O=Acme`, most specific part first. RFC 4514.
    package var subject = ""
    /// DNS names, mail addresses and URIs, in order.
    package var alternativeNames: [String] = []

    /// All that it calls its owner, the common name first.
    var names: [String] { ([commonName, subject].compactMap { $0 } + alternativeNames).filter { !$0.isEmpty } }

    /// What a trusted proxy tells of a certificate that it has verified.
    package init(commonName: String) {
        self.commonName = commonName
        subject = "CN=\(commonName)"
    }

    /// - Parameter der: a whole certificate. RFC 5280
    /// - Throws: for what is none, with the place that is wrong.
    package init(der: [UInt8]) throws {
        guard let certificate = DERValue(der[...])?.items else { throw Self.malformed("it is not valid DER") }
        guard let signed = certificate.first else { throw Self.malformed("it is empty") }
        // The version has a tag of its own: serial number, algorithm, issuer, validity, subject, key.
        let fields = signed.items
        let plain = fields.filter { if case .universal = $0.tag { true } else { false } }
        guard plain.count >= 6 else { throw Self.malformed("a field is missing") }
        try readSubject(plain[4])
        for field in fields where field.tag == .contextSpecific(3) {
            guard let list = field.items.first else { throw Self.malformed("the extensions are empty") }
            for item in list.items { try readExtension(item) }
        }
    }

    private static func malformed(_ what: String) -> AccessFailure { AccessFailure("invalid certificate: \(what)") }

    private mutating func readSubject(_ name: DERValue) throws {
        var parts: [String] = []
        for part in name.items {
            var pairs: [String] = []
            for pair in part.items { pairs.append(try readAttribute(pair.items)) }
            // Several that stand together are another name than the same one behind the other.
            parts.append(pairs.reversed().joined(separator: "+"))
        }
        subject = parts.reversed().joined(separator: ",")
    }

    /// Whatever it is: left out, it would make one name of two.
    private mutating func readAttribute(_ items: [DERValue]) throws -> String {
        guard items.count == 2 else { throw Self.malformed("a subject attribute is not a pair") }
        let kind = try Self.identifier(items[0])
        guard let short = Self.attributeNames[kind] else {
            let dotted = kind.map { String($0) }.joined(separator: ".")
            return "\(dotted)=#\(Array(items[1].encoded).hexadecimal.uppercased())"
        }
        guard let value = items[1].text else { throw Self.malformed("a subject attribute is not text") }
        if short == "CN" { commonName = value }
        return "\(short)=\(Self.escaped(value))"
    }

    private mutating func readExtension(_ item: DERValue) throws {
        let parts = item.items
        guard let first = parts.first, let last = parts.last, parts.count >= 2 else {
            throw Self.malformed("an extension is incomplete")
        }
        guard try Self.identifier(first) == Self.subjectAlternativeName else { return }
        guard last.tag == .octetString, let names = last.content.flatMap({ DERValue($0) }) else {
            throw Self.malformed("the alternative names are not valid DER")
        }
        for name in names.items {
            // rfc822Name, dNSName, uniformResourceIdentifier.
            guard case .contextSpecific(let kind) = name.tag, [1, 2, 6].contains(kind), let text = name.text else {
                continue
            }
            alternativeNames.append(text)
        }
    }

    private static func identifier(_ value: DERValue) throws -> [UInt64] {
        guard let arcs = value.objectIdentifier else { throw malformed("an object identifier is invalid or too large") }
        return arcs
    }

    private static let subjectAlternativeName: [UInt64] = [2, 5, 29, 17]
    private static let attributeNames: [[UInt64]: String] = [
        [2, 5, 4, 3]: "CN", [2, 5, 4, 6]: "C", [2, 5, 4, 7]: "L", [2, 5, 4, 8]: "ST", [2, 5, 4, 9]: "STREET",
        [2, 5, 4, 10]: "O", [2, 5, 4, 11]: "OU", [2, 5, 4, 5]: "serialNumber",
        [0, 9, 2342, 19_200_300, 100, 1, 1]: "UID", [0, 9, 2342, 19_200_300, 100, 1, 25]: "DC",
        [1, 2, 840, 113_549, 1, 9, 1]: "emailAddress",
    ]

    /// As RFC 4514 writes a value: what would end it stands behind a backslash.
    private static func escaped(_ text: String) -> String {
        var result = ""
        for (index, character) in text.unicodeScalars.enumerated() {
            let isAtEnd = index == 0 || index == text.unicodeScalars.count - 1
            if ",+\"\\<>;".unicodeScalars.contains(character) || index == 0 && character == "#"
                || isAtEnd && character == " "
            {
                result += "\\"
            }
            result.unicodeScalars.append(character)
        }
        return result
    }
}

extension DERValue {
    /// The characters of a string, whatever its kind; nil for what holds others, and for bytes that are no characters: all of them would
    /// become the same one, and two names one.
    fileprivate var text: String? {
        guard let bytes = content else { return nil }
        // In practice Latin 1, as OpenSSL has it: a byte is a character.
        if tag == .teletexString { return String(decoding: bytes.map { UInt16($0) }, as: UTF16.self) }
        guard tag == .bmpString else { return String(validating: bytes, as: UTF8.self) }
        // Two bytes a character.
        var units: [UInt16] = []
        var rest = bytes
        while let high = rest.popFirst(), let low = rest.popFirst() { units.append(UInt16(high) << 8 | UInt16(low)) }
        return bytes.count.isMultiple(of: 2) ? String(validating: units, as: UTF16.self) : nil
    }
}
