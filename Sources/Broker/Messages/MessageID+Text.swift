import Buffers
import RuleEngine

extension MessageID {
    var hex: String { [high, low].map { $0.zeroPadded(to: 16, radix: 16, uppercase: true) }.joined() }

    init?(hex: String) {
        guard hex.utf8.count == 32, let high = UInt64(hex.prefix(16), radix: 16),
            let low = UInt64(hex.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}

extension MessageID {
    /// 32 upper-case hex digits.
    func value(in arena: Arena) throws(EvaluationError) -> Value {
        let text = try arena.allocate(byteCount: 32, alignment: 8)
        HexText.store(high, at: text)
        HexText.store(low, at: text + 16)
        return .string(Bytes(start: text, count: 32))
    }
}
