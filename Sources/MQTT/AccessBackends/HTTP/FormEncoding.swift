import Buffers

/// `application/x-www-form-urlencoded`.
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
        PercentEncoding.decode(text.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 })
    }
}
