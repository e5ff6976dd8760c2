import Buffers

/// One reply, as its values in the order of their arrival. A link fills the same object again for its next reply, so reading
/// allocates nothing. Confined to one thread at a time.
package final class RedisReply {
    package enum Kind: Sendable { case text, error, integer, null, array }

    package struct Value {
        package let kind: Kind
        /// 0 for the reply itself, 1 for its elements.
        package let depth: Int
        /// An integer's value, or the length of an array.
        package let number: Int
        fileprivate let text: Range<Int>
    }

    /// How much of a reply is stored.
    enum Detail {
        /// All of it. More than 20,000 elements or 4 MiB are an error.
        case whole
        /// The reply and its first 65,535 elements, with 512 bytes of each text. Only a text over 16 MiB is an error.
        case outline

        var maxBytes: Int { self == .whole ? 4 << 20 : 16 << 20 }
        var excess: String {
            self == .whole ? "the reply has more than 20,000 values or 4 MiB" : "the reply has a value over 16 MiB"
        }
    }

    private static var maxElements: Int { 20_000 }
    private static var outline: (elements: Int, textBytes: Int) { (65_535, 512) }

    /// Never empty once the reply is complete.
    package private(set) var values: [Value] = []
    var detail = Detail.whole
    private let texts = OutputBuffer()

    package var kind: Kind { values[0].kind }
    package var number: Int { values[0].number }
    package var refusal: RedisRefusal? { refusal(values[0]) }

    package func refusal(_ value: Value) -> RedisRefusal? { value.kind == .error ? RedisRefusal(string(value)) : nil }

    func bytes(_ value: Value) -> Bytes { Bytes(rebasing: texts.bytes[value.text]) }
    func string(_ value: Value) -> String { String(decoding: bytes(value), as: UTF8.self) }

    /// The texts of an array in which names and values alternate.
    /// - Parameter index: the array's, in ``values``.
    func members(at index: Int = 0) -> [String: String] {
        let depth = values[index].depth + 1
        let elements = values[(index + 1)...].prefix { $0.depth >= depth }.filter { $0.depth == depth }
        let pairs = stride(from: 1, to: elements.count, by: 2).map { (string(elements[$0 - 1]), string(elements[$0])) }
        return Dictionary(pairs) { first, _ in first }
    }

    func removeAll() {
        values.removeAll(keepingCapacity: true)
        texts.removeAll()
    }

    /// - Returns: false if the reply exceeds its bounds.
    func append(_ kind: Kind, depth: Int, number: Int, text: Bytes) -> Bool {
        var text = text
        switch detail {
        case .whole:
            guard values.count <= Self.maxElements, kind != .array || number <= Self.maxElements,
                texts.count + text.count <= detail.maxBytes
            else { return false }
        case .outline:
            guard depth <= 1, values.count <= Self.outline.elements else { return true }
            text = Bytes(rebasing: text.prefix(Self.outline.textBytes))
        }
        values.append(Value(kind: kind, depth: depth, number: number, text: texts.count..<texts.count + text.count))
        texts.append(text)
        return true
    }
}
