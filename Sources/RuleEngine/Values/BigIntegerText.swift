package import Buffers

/// Integers have no size limit in the language; one evaluation has: results of more than 4,096 bits raise
/// ``EvaluationError/memoryLimit``, and so does text of more than 1,234 digits, which is as much. The time that conversions take grows with the
/// square of the length: a payload full of longer numbers would keep a thread for seconds.
package enum BigIntegerLimits {
    package static let words = 64
    package static let digits = 1234
}

extension Arena {
    /// An integer of the narrower kind that holds it.
    func integer(_ value: BigInteger) throws(EvaluationError) -> Value {
        let magnitude = value.words
        if magnitude.count <= 1 {
            let low = Int128(magnitude.first ?? 0)
            if let small = Int(exactly: value.isNegative ? -low : low) { return .integer(small) }
        }
        guard magnitude.count <= BigIntegerLimits.words else { throw .memoryLimit }
        let words = try allocate(UInt.self, count: magnitude.count)
        _ = words.initialize(from: magnitude)
        return Value(
            kind: .bigInteger, bits: Value.address(UnsafeRawPointer(words.baseAddress)), count: UInt32(words.count),
            flag: value.isNegative ? 1 : 0)
    }

    /// An integer from its decimal digits.
    ///
    /// - Parameter text: an optional sign and at least one digit, which the caller has checked.
    /// - Throws: ``EvaluationError/memoryLimit`` for too many digits.
    @inline(never)
    package func integer(digits text: Bytes) throws(EvaluationError) -> Value {
        guard text.count <= BigIntegerLimits.digits else { throw .memoryLimit }
        guard let (isNegative, words) = BigIntegerText.words(text) else {
            throw .badArgument(function: "int", reason: "the text is not a decimal number")
        }
        return try integer(BigInteger(isNegative: isNegative, words: words))
    }
}

/// Between decimal digits and words, nineteen digits at a time.
enum BigIntegerText {
    private static let chunkDigits = 19
    private static let chunk: UInt = 10_000_000_000_000_000_000

    /// - Returns: nil when there are other characters than digits behind the sign.
    static func words(_ text: Bytes) -> (isNegative: Bool, words: [UInt])? {
        var digits = text[...]
        let isNegative = digits.first == UInt8(ascii: "-")
        if isNegative || digits.first == UInt8(ascii: "+") { digits = digits.dropFirst() }
        guard !digits.isEmpty else { return nil }
        var words: [UInt] = []
        while !digits.isEmpty {
            var factor: UInt = 1
            var carry: UInt = 0
            for digit in digits.prefix(chunkDigits) {
                guard digit &- 0x30 < 10 else { return nil }
                carry = carry * 10 + UInt(digit &- 0x30)
                factor *= 10
            }
            digits = digits.dropFirst(chunkDigits)
            for index in words.indices {
                let (high, low) = words[index].multipliedFullWidth(by: factor)
                let (sum, overflows) = low.addingReportingOverflow(carry)
                words[index] = sum
                carry = high + (overflows ? 1 : 0)
            }
            if carry != 0 { words.append(carry) }
        }
        return (isNegative, words)
    }

    /// The decimal digits, with a sign when negative.
    @inline(never)
    static func decimal(_ value: Value) -> String {
        guard value.kind == .bigInteger else { return value.kind == .integer ? String(value.integer) : "" }
        var words = Array(value.magnitude)
        var chunks: [UInt] = []
        while let last = words.last {
            guard last != 0 else {
                words.removeLast()
                continue
            }
            var remainder: UInt = 0
            for index in words.indices.reversed() {
                (words[index], remainder) = chunk.dividingFullWidth((remainder, words[index]))
            }
            chunks.append(remainder)
        }
        guard let first = chunks.popLast() else { return "0" }
        var text = (value.flag == 1 ? "-" : "") + String(first)
        for part in chunks.reversed() { text += part.zeroPadded(to: chunkDigits) }
        return text
    }
}
