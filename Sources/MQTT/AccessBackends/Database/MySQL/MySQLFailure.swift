import MySQL

extension DatabaseError {
    /// The server gives a client's value, a stored one and a fault of the query the same error numbers. Only a client's
    /// value may pass a login on to the next authenticator, so that needs evidence.
    init(_ error: MySQLError, parameters: [[UInt8]] = []) {
        let kind: Kind =
            switch error.kind {
            case .connection: error.isConnectionLimit ? .connectionLimit : .connection
            case .timeout: .timeout
            case .parameter: parameters.contains(where: error.mayConcernCharacters) ? .parameter : .statement
            case .data where parameters.contains(where: error.quotes): .parameter
            case .data: error.code == MySQLError.wrongArgument ? .request : .data
            case .statement: error.code == MySQLError.severalRowsInSubquery ? .data : .statement
            }
        self.init(kind, error.description)
    }
}

extension MySQLError {
    /// A function refuses a value, which the query may have made from the client's.
    fileprivate static let wrongArgument = 1411
    fileprivate static let severalRowsInSubquery = 1242
    /// Their message has each operand's coercibility, which for a parameter is `COERCIBLE`.
    private static let collationClashes: Set<Int?> = [1267, 1270]
    /// A message cuts a longer value short.
    private static let quotedLength = 24

    /// Every character set holds ASCII.
    fileprivate func mayConcernCharacters(of value: [UInt8]) -> Bool {
        value.contains { $0 >= 0x80 } && (!Self.collationClashes.contains(code) || description.contains("COERCIBLE"))
    }

    /// Whether the message reads `… value: 'VALUE'`. Of a text that a character set cannot hold, it quotes only some bytes.
    fileprivate func quotes(_ value: [UInt8]) -> Bool {
        let message = description.bytes
        guard let start = message.firstRange(of: ": '".bytes)?.upperBound else { return false }
        let quote = UInt8(ascii: "'")
        let quoted = Self.unescaped(message[start...].prefix { $0 != quote })
        if message[start...].starts(with: #"\x"#.utf8), value.firstRange(of: quoted.prefix(3)) != nil { return true }
        return Self.outline(quoted) == Self.outline(value.prefix { $0 != quote })
    }

    private static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8] {
        var bytes: [UInt8] = []
        var rest = text
        while let first = rest.first {
            let digits = String(decoding: rest.dropFirst(2).prefix(2), as: UTF8.self)
            let escaped = rest.starts(with: #"\x"#.utf8) ? UInt8(digits, radix: 16) : nil
            bytes.append(escaped ?? first)
            rest = rest.dropFirst(escaped == nil ? 1 : 4)
        }
        return bytes
    }

    /// The start of a text, with one `?` for each run of bytes that a message may not reproduce.
    private static func outline(_ text: some Collection<UInt8>) -> [UInt8] {
        let unknown = UInt8(ascii: "?")
        return text.prefix(quotedLength).reduce(into: []) { outline, byte in
            let shown = (0x20..<0x7F).contains(byte) ? byte : unknown
            if shown != unknown || outline.last != unknown { outline.append(shown) }
        }
    }
}
