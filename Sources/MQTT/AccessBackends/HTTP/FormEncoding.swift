import Access

/// `application/x-www-form-urlencoded`, and the percent-encoding of URLs.
enum FormEncoding {
    static let contentType = "application/x-www-form-urlencoded"

    static func isForm(_ contentType: String) -> Bool { contentType.lowercased().hasPrefix(Self.contentType) }

    /// The fields of a form, ignoring a final line break.
    /// - Returns: nil for a malformed form, and for one that has a name twice: either value could be the intended one.
    static func fields(_ body: [UInt8]) -> [String: String]? {
        var body = body[...]
        while body.last == 0x0A || body.last == 0x0D { body.removeLast() }
        var fields: [String: String] = [:]
        for field in body.split(separator: UInt8(ascii: "&")) {
            let name = field.prefix { $0 != UInt8(ascii: "=") }
            guard let value = decoded(field.dropFirst(name.count + 1)), let name = decoded(name),
                fields.updateValue(value, forKey: name) == nil
            else { return nil }
        }
        return fields
    }

    private static func decoded(_ text: ArraySlice<UInt8>) -> String? {
        var (rest, bytes) = (text, [UInt8]())
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
                continue
            }
            guard let escaped = Encoding.unhex(String(decoding: rest.prefix(2), as: UTF8.self))?.first else {
                return nil
            }
            bytes.append(escaped)
            rest = rest.dropFirst(2)
        }
        return String(validating: bytes, as: UTF8.self)
    }

    /// RFC 3986 §2.3: all but unreserved characters.
    static func percentEncoded(_ bytes: [UInt8]) -> [UInt8] {
        let digits = Array("0123456789ABCDEF".utf8)
        return bytes.flatMap { byte -> [UInt8] in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                [byte]
            default: [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            }
        }
    }
}
