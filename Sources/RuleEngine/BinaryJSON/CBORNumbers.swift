/// The numbers of CBOR that the machine has no type for.
enum CBORNumbers {
    /// Reads the content of a bignum, a decimal fraction or a bigfloat. [RFC 8949 §3.4.3, §3.4.4]
    /// - Returns: nil, with nothing read, for any other tag.
    static func number(tag: UInt64, _ input: inout BinaryInput, at start: Int, _ arena: Arena) throws(EvaluationError)
        -> Value?
    {
        switch tag {
        case 2, 3: try bignum(isNegative: tag == 3, &input, at: start, arena)
        case 4, 5: try fraction(isDecimal: tag == 4, &input, at: start, arena)
        default: nil
        }
    }

    /// -1 - `argument`.
    @inline(never)
    static func negative(_ argument: UInt64, _ arena: Arena) throws(EvaluationError) -> Value {
        let words = try arena.allocate(UInt.self, count: 2)
        words[0] = UInt(argument)
        words[1] = 0
        return integer(words, isNegative: true)
    }

    private static func bignum(isNegative: Bool, _ input: inout BinaryInput, at start: Int, _ arena: Arena)
        throws(EvaluationError) -> Value
    {
        let first = try input.read(UInt8.self)
        guard first >> 5 == 2 else { throw BinaryInput.fault("a bignum's content is not a byte string", at: start) }
        let bytes =
            first == 0x5F
            ? try CBORFormat.chunks(isText: false, &input, arena)
            : try input.take(try CBORFormat.argument(first, &input), at: start)
        let digits = bytes.drop { $0 == 0 }
        if digits.count <= BigIntegerLimits.words * 8 {
            let words = try arena.allocate(UInt.self, count: digits.count / 8 + 1)
            words.initialize(repeating: 0)
            for (index, byte) in digits.reversed().enumerated() { words[index / 8] |= UInt(byte) << (index % 8 * 8) }
            let value = integer(words, isNegative: isNegative)
            if value.count <= BigIntegerLimits.words { return value }
        }
        throw BinaryInput.fault("a bignum has more than 4,096 bits", at: start)
    }

    /// - Parameter words: n, least significant first, with room for n + 1. A negative integer is -1 - n.
    private static func integer(_ words: UnsafeMutableBufferPointer<UInt>, isNegative: Bool) -> Value {
        if words[0] <= Int.max, words.dropFirst().allSatisfy({ $0 == 0 }) {
            return .integer(isNegative ? ~Int(words[0]) : Int(words[0]))
        }
        for index in words.indices where isNegative {
            words[index] &+= 1
            if words[index] != 0 { break }
        }
        let count = (words.lastIndex { $0 != 0 } ?? 0) + 1
        return Value(
            kind: .bigInteger, bits: Value.address(words.baseAddress), count: UInt32(count), flag: isNegative ? 1 : 0)
    }

    /// `[exponent, mantissa]`, as the nearest float.
    private static func fraction(isDecimal: Bool, _ input: inout BinaryInput, at start: Int, _ arena: Arena)
        throws(EvaluationError) -> Value
    {
        let first = try input.read(UInt8.self)
        let count: UInt64? = first == 0x9F ? nil : first >> 5 == 4 ? try CBORFormat.argument(first, &input) : 0
        guard count ?? 2 == 2, let exponent = try part(&input, arena), let mantissa = try part(&input, arena),
            count != nil || !input.hasEntry(after: 2, of: nil)
        else { throw BinaryInput.fault("a decimal fraction or bigfloat is not an array of two integers", at: start) }
        // Beyond this, every mantissa gives zero or infinity.
        let limit = 10_000
        let power =
            exponent.kind == .integer ? min(max(exponent.integer, -limit), limit) : exponent.flag == 1 ? -limit : limit
        return .double(isDecimal ? decimal(mantissa, power) : binary(mantissa, power))
    }

    /// An integer or a bignum; nil for anything else.
    private static func part(_ input: inout BinaryInput, _ arena: Arena) throws(EvaluationError) -> Value? {
        let start = input.position
        let first = try input.read(UInt8.self)
        guard first >> 5 < 2 || first >> 5 == 6 else { return nil }
        let argument = try CBORFormat.argument(first, &input)
        if first >> 5 == 0 { return try .unsigned(argument, in: arena) }
        if first >> 5 == 1 { return try negative(argument, arena) }
        return argument == 2 || argument == 3 ? try bignum(isNegative: argument == 3, &input, at: start, arena) : nil
    }

    private static func decimal(_ mantissa: Value, _ power: Int) -> Double {
        // Both operands are exact, so that one rounding gives the nearest double. [Clinger 1990]
        if mantissa.kind == .integer, mantissa.integer.magnitude <= 1 << 53, power.magnitude <= 22 {
            let digits = Double(mantissa.integer)
            return power < 0 ? digits / powerOfTen(-power) : digits * powerOfTen(power)
        }
        return Double("\(BigIntegerText.decimal(mantissa))e\(power)") ?? .nan
    }

    private static func binary(_ mantissa: Value, _ power: Int) -> Double {
        guard mantissa.kind == .bigInteger else {
            return Double(sign: .plus, exponent: power, significand: Double(mantissa.integer))
        }
        // The two leading words are rounded once. Their last bit stands for all that follow.
        let words = mantissa.magnitude
        let dropped = max(0, words.count - 2)
        let leading = words[dropped...].reversed().reduce(UInt128(0)) { $0 << 64 | UInt128($1) }
        let significand = Double(leading | (words[..<dropped].contains { $0 != 0 } ? 1 : 0))
        return Double(
            sign: mantissa.flag == 1 ? .minus : .plus, exponent: power + dropped * 64, significand: significand)
    }

    // MARK: 16-bit floats [RFC 8949 appendix D]

    static func double(half: UInt16) -> Double {
        let exponent = Int(half >> 10 & 31)
        let fraction = Double(half & 1023)
        let magnitude: Double =
            switch exponent {
            case 0: fraction * 0x1p-24
            case 31: fraction == 0 ? .infinity : .nan
            default: (fraction + 1024) * Double(1 << exponent) * 0x1p-25
            }
        return half >> 15 == 0 ? magnitude : -magnitude
    }

    static func half(exactly number: Double) -> UInt16? {
        guard number.magnitude <= 65504 else { return nil }
        let exponent = number.magnitude < 0x1p-14 ? 1 : Int(number.exponent) + 15
        guard let units = UInt16(exactly: number.magnitude * 0x1p25 / Double(1 << exponent)) else { return nil }
        // The leading bit of a normal number's units adds 1 to the exponent.
        return (number.sign == .minus ? 0x8000 : 0) + UInt16(exponent - 1) << 10 + units
    }
}
