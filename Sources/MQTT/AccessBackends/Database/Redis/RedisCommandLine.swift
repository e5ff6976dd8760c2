import Access
import Buffers

/// Splits a `cmd` into arguments as `redis-cli` does. That happens before a client's values go in, so none of them can
/// begin another argument. [EMQX emqx_redis_command]
struct RedisCommandLine {
    private static let spaces = " \t\r\n".bytes
    private static let escapes = Dictionary(
        uniqueKeysWithValues: zip("nrtba".utf8, [0x0A, 0x0D, 0x09, 0x08, 0x07] as [UInt8]))

    private let query: QueryText
    private var rest: ArraySlice<UInt8>

    static func words(of query: QueryText) throws(AccessFailure) -> [String] {
        var line = RedisCommandLine(query: query, rest: query.text.bytes[...])
        var words: [String] = []
        while let bytes = try line.next() {
            guard let word = String(validating: bytes, as: UTF8.self) else {
                throw query.failure("argument \(words.count) is not UTF-8")
            }
            words.append(word)
        }
        return words
    }

    private mutating func next() throws(AccessFailure) -> [UInt8]? {
        rest = rest.drop(while: Self.spaces.contains)
        guard !rest.isEmpty else { return nil }
        var word: [UInt8] = []
        while let byte = rest.popFirst(), !Self.spaces.contains(byte) {
            if "'\"".utf8.contains(byte) { return word + (try quoted(by: byte)) }
            word.append(byte)
        }
        return word
    }

    private mutating func quoted(by quote: UInt8) throws(AccessFailure) -> [UInt8] {
        var text: [UInt8] = []
        while let byte = rest.popFirst() {
            if byte == quote {
                guard rest.first.map(Self.spaces.contains) ?? true else {
                    throw query.failure("a closing quote must end its argument")
                }
                return text
            }
            let escapes = byte == UInt8(ascii: "\\") && (quote == UInt8(ascii: "\"") || rest.first == quote)
            text.append(escapes ? escaped() ?? byte : byte)
        }
        throw query.failure("a quote is not closed")
    }

    /// After a backslash.
    private mutating func escaped() -> UInt8? {
        guard let byte = rest.popFirst() else { return nil }
        if byte == UInt8(ascii: "x"), let code = HexText.decode(rest.prefix(2))?.first {
            rest.removeFirst(2)
            return code
        }
        return Self.escapes[byte] ?? byte
    }
}
