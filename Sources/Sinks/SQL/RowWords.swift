import RowQueue

/// The words of some rows' values, which a function may have copied into its message.
struct RowWords {
    private var words: Set<[UInt8]> = []
    /// Some scripts have no spaces between words, so such a value can be part of a longer word.
    private var hasOnlyASCII = true

    init(_ rows: ArraySlice<RowFrame>) {
        for case let value? in rows.flatMap({ SQLRenderer.values($0.headers) }) {
            for word in value.split(whereSeparator: { !Self.isWordByte($0) }) { words.insert(Self.folded(word)) }
            hasOnlyASCII = hasOnlyASCII && value.allSatisfy { $0 < 0x80 }
        }
    }

    /// Also cuts the message at its first quotation, which may be any part of a value.
    func maskingQuotation(in message: String, quotes: String) -> String {
        guard let quote = message.firstIndex(where: quotes.contains) else { return masking(message[...]) }
        return masking(message[..<quote]) + "…"
    }

    /// Words with digits are masked too, since the server writes numbers and times in its own way.
    func masking(_ message: Substring) -> String {
        var output: [UInt8] = []
        var rest = Array(message.utf8)[...]
        while let first = rest.first {
            let word = rest.prefix(while: Self.isWordByte)
            let isValue =
                words.contains(Self.folded(word)) || word.contains { Self.isDigit($0) || $0 >= 0x80 && !hasOnlyASCII }
            output += word.isEmpty ? [first] : isValue ? Array("…".utf8) : Array(word)
            rest = rest.dropFirst(max(1, word.count))
        }
        return String(decoding: output, as: UTF8.self)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
    private static func isWordByte(_ byte: UInt8) -> Bool {
        byte >= 0x80 || isDigit(byte) || (0x61...0x7A).contains(byte | 0x20)
    }
    private static func folded(_ word: some Sequence<UInt8>) -> [UInt8] { word.map { $0 < 0x80 ? $0 | 0x20 : $0 } }
}
