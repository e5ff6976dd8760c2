/// Finds what looks like a secret in a line of YAML or JSON, which may be malformed: a URL's password, and the value of
/// a key, header or query parameter with a ``CredentialName``. References and placeholders are not secrets.
struct WrittenSecrets {
    /// Keys whose names only sound like credentials.
    private static let ordinaryKeys: Set<String> = [
        "key", "order_key", "kafka_ext_header_key", "token_url", "token_expired_time", "on_auth_error",
        "enable_basic_auth", "keep_token_as_username", "secret_base64_encoded", "password_hash_algorithm",
    ]

    private static let authenticationSchemes: Set<String> = ["basic", "bearer", "token"]

    private let line: ArraySlice<UInt8>
    /// In order, and without overlaps.
    private var spans: [Range<Int>] = []

    init(in line: ArraySlice<UInt8>) {
        self.line = line
        var position = line.startIndex
        var isInFlow = false
        while position < line.endIndex {
            let end = first(from: position) { !Self.isInName($0) }
            if end == position {
                if has("{", at: position), !has("$", at: position - 1) { isInFlow = true }
                position += 1
            } else if let span = secret(after: position..<end, isInFlow: isInFlow), !span.isEmpty {
                spans += literalParts(of: span)
                position = span.upperBound
            } else {
                position = end
            }
        }
    }

    /// For a line that lies within a secret's value.
    init(continuedIn line: ArraySlice<UInt8>) {
        self.line = line
        spans = literalParts(of: first(from: line.startIndex) { !" \t".utf8.contains($0) }..<line.endIndex)
    }

    static func isSecret(key: String) -> Bool { CredentialName.isOne(key) && !ordinaryKeys.contains(key) }

    /// A part of the line, with asterisks in place of each secret.
    func masked(_ range: Range<Int>) -> String {
        var bytes: [UInt8] = []
        var position = range.lowerBound
        for span in spans.map({ $0.clamped(to: range) }) where !span.isEmpty {
            bytes += line[position..<span.lowerBound]
            bytes += "******".utf8
            position = span.upperBound
        }
        bytes += line[position..<range.upperBound]
        return String(decoding: bytes, as: UTF8.self)
    }

    private func secret(after word: Range<Int>, isInFlow: Bool) -> Range<Int>? {
        let end = word.upperBound
        if line[end...].starts(with: "://".utf8) { return password(from: end + 3) }
        let name = String(decoding: line[word], as: UTF8.self)
        // In `${secret:NAME}` the word is not a key, and only a default is a secret.
        if name == "secret", let close = placeholderEnd(at: word.lowerBound - 2) { return word.lowerBound - 2..<close }
        if has("?&", at: word.lowerBound - 1), has("=", at: end), CredentialName.isOne(name) {
            return (end + 1)..<first(from: end + 1) { "&\"' ".utf8.contains($0) }
        }
        let colon = first(from: end) { !"\"' ".utf8.contains($0) }
        guard has(":", at: colon), word.lowerBound == line.startIndex || has(" \t{[,\"'", at: word.lowerBound - 1),
            Self.isSecret(key: name)
        else { return nil }
        return value(from: first(from: colon + 1) { !" \t".utf8.contains($0) }, isInFlow: isInFlow)
    }

    /// Up to the last `@`, since a password with an unescaped `/` or `#` is a likely cause of the problem.
    private func password(from start: Int) -> Range<Int>? {
        let url = line[start..<first(from: start) { "\" ".utf8.contains($0) }]
        guard let at = url.lastIndex(of: UInt8(ascii: "@")), let colon = url[..<at].firstIndex(of: UInt8(ascii: ":")),
            !url[..<colon].contains(UInt8(ascii: "/"))
        else { return nil }
        // The first colon may be that of a reference to the user name.
        let isInReference = url.starts(with: "${".utf8)
        let separator = isInReference ? first(from: start) { $0 == UInt8(ascii: "}") } + 1 : colon
        return separator < at ? (separator + 1)..<at : nil
    }

    private func value(from start: Int, isInFlow: Bool) -> Range<Int>? {
        guard start < line.endIndex, !has("{[|>#", at: start) else { return nil }
        let isQuoted = has("\"'", at: start)
        var end = isQuoted ? start + 1 : placeholderEnd(at: start) ?? start + 1
        if isQuoted {
            while end < line.endIndex, line[end] != line[start] { end += has("\\", at: end) ? 2 : 1 }
        }
        while end < line.endIndex, !line[end...].starts(with: " #".utf8) {
            if isQuoted || isInFlow, has(",}", at: end) { break }
            end = placeholderEnd(at: end) ?? end + 1
        }
        return start..<min(end, line.endIndex)
    }

    /// The whole value if it has no `${…}`, and otherwise the text around them and their defaults.
    private func literalParts(of value: Range<Int>) -> [Range<Int>] {
        var parts: [Range<Int>] = []
        var start = value.lowerBound
        for position in value where position >= start {
            guard let end = placeholderEnd(at: position), end <= value.upperBound else { continue }
            parts.append(start..<position)
            if let mark = line[position..<end].firstRange(of: ":-".utf8) { parts.append(mark.upperBound..<end - 1) }
            start = end
        }
        guard !parts.isEmpty else { return [value] }
        func isText(_ index: Int) -> Bool { !has("\"' :", at: index) }
        return (parts + [start..<value.upperBound]).compactMap { part in
            guard let first = part.first(where: isText), let last = part.last(where: isText) else { return nil }
            let text = String(decoding: line[first...last], as: UTF8.self)
            return Self.authenticationSchemes.contains(text.lowercased()) ? nil : first..<last + 1
        }
    }

    /// The index after the `${…}` that begins at an index.
    private func placeholderEnd(at index: Int) -> Int? {
        guard has("$", at: index), has("{", at: index + 1) else { return nil }
        // One that is not closed must not take the brace of a mapping.
        let end = first(from: index + 2) { "}{, \"'".utf8.contains($0) }
        return has("}", at: end) ? end + 1 : nil
    }

    private func has(_ characters: String, at index: Int) -> Bool {
        line.indices.contains(index) && characters.utf8.contains(line[index])
    }

    private func first(from start: Int, where isEnd: (UInt8) -> Bool) -> Int {
        line[start...].firstIndex(where: isEnd) ?? line.endIndex
    }

    private static func isInName(_ byte: UInt8) -> Bool {
        (0x61...0x7A).contains(byte | 0x20) || (0x30...0x39).contains(byte) || byte == 0x2D || byte == 0x5F
    }
}
