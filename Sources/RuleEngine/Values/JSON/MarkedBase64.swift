internal import Buffers

// JSON cannot hold text that is not UTF-8. It gets Base64 instead, with a mark by which a receiver tells that from text.
extension JSON {
    /// Appends a member's value and a second member, as in `"key":"/wA=","key_encoding":"base64"`.
    /// - Parameters:
    ///   - key: nil for a value that is not a member, which becomes `{"$base64":"/wA="}`.
    ///   - isQuoted: whether the caller writes the first and the last quote. That needs a key.
    static func appendMarked(_ text: Bytes, key: Bytes?, isQuoted: Bool = false, to output: OutputBuffer) {
        guard let key else {
            output.append(#"{"$base64":"# as StaticString)
            appendBase64(text, to: output)
            return output.append(UInt8(ascii: "}"))
        }
        if !isQuoted { output.append(UInt8(ascii: "\"")) }
        Base64.append(text, to: output)
        output.append(#"",""# as StaticString)
        appendEscaped(key, to: output)
        output.append(#"_encoding":"base64"# as StaticString)
        if !isQuoted { output.append(UInt8(ascii: "\"")) }
    }

    static func appendBase64(_ bytes: Bytes, to output: OutputBuffer) {
        output.append(UInt8(ascii: "\""))
        Base64.append(bytes, to: output)
        output.append(UInt8(ascii: "\""))
    }

    /// A member's key; nil if the object has a member with the name of its mark.
    static func markableKey(_ index: Int, of object: Value) -> Bytes? {
        let key = object.members[index].key
        let isTaken = object.members.contains {
            $0.key.starts(with: key) && $0.key.dropFirst(key.count).elementsEqual("_encoding".utf8)
        }
        return isTaken ? nil : key
    }

    /// The key of the member whose value follows this piece of JSON; nil if it ends otherwise, or the key has an escape.
    static func lastKey(in json: Bytes) -> Bytes? {
        guard let colon = json.lastIndex(where: { $0 > 0x20 }), json[colon] == UInt8(ascii: ":"),
            let end = json[..<colon].lastIndex(where: { $0 > 0x20 }), json[end] == UInt8(ascii: "\""),
            let start = json[..<end].lastIndex(of: UInt8(ascii: "\"")),
            !json[max(start - 1, 0)..<end].contains(UInt8(ascii: "\\"))
        else { return nil }
        return Bytes(rebasing: json[(start + 1)..<end])
    }
}

extension EvaluationError {
    /// For bytes in a place of JSON where Base64 could not be marked.
    static var notText: EvaluationError {
        .badArgument(
            function: "",
            reason: "a value that is not UTF-8 cannot be a JSON key or a part of a JSON string; "
                + "select it with base64_encode()")
    }
}
