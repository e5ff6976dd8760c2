internal import CCrypto

/// An integer of any size, on libcrypto's `BIGNUM`. The evaluator uses it only where 64 bits are too few.
struct BigInteger {
    /// Owns a `BIGNUM`, which is not modified once an initializer has returned.
    private final class Storage {
        let pointer: OpaquePointer

        init() {
            guard let pointer = BN_new() else { preconditionFailure("Cannot allocate a big integer.") }
            self.pointer = pointer
        }

        deinit { BN_free(pointer) }
    }

    private let storage = Storage()

    /// - Parameter compute: stores the value and returns 1. With valid operands it fails only when memory runs out.
    private init(computing compute: (OpaquePointer) -> Int32) {
        let status = compute(storage.pointer)
        precondition(status == 1, "Cannot allocate a big integer.")
    }

    /// - Parameter words: the magnitude, least significant first.
    init(isNegative: Bool = false, words: some Sequence<UInt>) {
        self.init { result in
            let stored = words.map(\.littleEndian).withUnsafeBytes { bytes in
                BN_lebin2bn(bytes.baseAddress, Int32(bytes.count), result)
            }
            BN_set_negative(result, isNegative ? 1 : 0)
            return stored == nil ? 0 : 1
        }
    }

    init(_ value: Int) { self.init(isNegative: value < 0, words: [value.magnitude]) }

    /// The value of an integer or a big integer; nil for other kinds.
    init?(_ value: Value) {
        switch value.kind {
        case .integer: self.init(value.integer)
        case .bigInteger: self.init(isNegative: value.flag == 1, words: value.magnitude)
        default: return nil
        }
    }

    /// The whole part of a finite float.
    init(truncating value: Double) {
        if let small = Int(exactly: value.rounded(.towardZero)) {
            self.init(small)
        } else {
            let significand = UInt(value.significandBitPattern) | 1 << Double.significandBitCount
            self = Self(isNegative: value < 0, words: [significand]) << (value.exponent - Double.significandBitCount)
        }
    }

    private func withNumber<Result>(_ body: (OpaquePointer) -> Result) -> Result {
        withExtendedLifetime(storage) { body(storage.pointer) }
    }

    var isNegative: Bool { withNumber(BN_is_negative) == 1 }

    /// Bits of the magnitude, without leading zeros.
    var bitWidth: Int { Int(withNumber(BN_num_bits)) }

    /// The magnitude, least significant first; empty for zero.
    var words: [UInt] {
        var words = [UInt](repeating: 0, count: (bitWidth + UInt.bitWidth - 1) / UInt.bitWidth)
        words.withUnsafeMutableBytes { bytes in
            _ = withNumber { BN_bn2lebinpad($0, bytes.baseAddress, Int32(bytes.count)) }
        }
        return words.map(UInt.init(littleEndian:))
    }

    var magnitude: BigInteger { isNegative ? -self : self }

    /// The nearest float, which is infinite beyond the range of floats.
    var nearestDouble: Double {
        // The first 64 bits are rounded once. Their last one stands for all that follow.
        let dropped = max(0, bitWidth - UInt.bitWidth)
        let leading = magnitude >> dropped
        let isExact = leading << dropped == magnitude
        let significand = Double((leading.words.first ?? 0) | (isExact ? 0 : 1))
        let value = Double(sign: .plus, exponent: dropped, significand: significand)
        return isNegative ? -value : value
    }

    /// The digits of the magnitude in a base from 2 to 36.
    func digits(radix: Int, uppercase: Bool) -> String {
        var digits: [Character] = []
        _ = BigInteger { rest in
            guard withNumber({ BN_copy(rest, $0) }) != nil else { return 0 }
            repeat {
                digits += String(BN_div_word(rest, UInt(radix)), radix: radix, uppercase: uppercase)
            } while BN_is_zero(rest) == 0
            return 1
        }
        return String(digits.reversed())
    }

    // MARK: Arithmetic

    static func + (a: Self, b: Self) -> Self { combine(a, b) { result, a, b, _ in BN_add(result, a, b) } }
    static func - (a: Self, b: Self) -> Self { combine(a, b) { result, a, b, _ in BN_sub(result, a, b) } }
    static func * (a: Self, b: Self) -> Self { combine(a, b, BN_mul) }
    /// Truncates toward zero. The divisor is not zero.
    static func / (a: Self, b: Self) -> Self { combine(a, b) { BN_div($0, nil, $1, $2, $3) } }
    /// Has the sign of the dividend. The divisor is not zero.
    static func % (a: Self, b: Self) -> Self { combine(a, b) { BN_div(nil, $0, $1, $2, $3) } }
    static prefix func - (a: Self) -> Self { Self(0) - a }

    private static func combine(
        _ a: Self, _ b: Self, _ operation: (OpaquePointer?, OpaquePointer?, OpaquePointer?, OpaquePointer?) -> Int32
    ) -> Self {
        Self { result in
            guard let scratch = BN_CTX_new() else { return 0 }
            defer { BN_CTX_free(scratch) }
            return a.withNumber { a in b.withNumber { operation(result, a, $0, scratch) } }
        }
    }

    // MARK: Bits, as in two's complement

    static prefix func ~ (a: Self) -> Self { Self(-1) - a }

    static func << (a: Self, places: Int) -> Self {
        Self { result in a.withNumber { BN_lshift(result, $0, Int32(places)) } }
    }

    /// Rounds down.
    static func >> (a: Self, places: Int) -> Self {
        if a.isNegative { return ~(~a >> places) }
        return Self { result in a.withNumber { BN_rshift(result, $0, Int32(places)) } }
    }

    /// Applies a bitwise operation word by word.
    func combined(with other: Self, by operation: (Int, Int) -> Int) -> Self {
        // One more word holds the sign alone.
        let count = max(bitWidth, other.bitWidth) / UInt.bitWidth + 2
        let words = zip(twosComplement(count), other.twosComplement(count)).map {
            UInt(bitPattern: operation(Int(bitPattern: $0), Int(bitPattern: $1)))
        }
        return words.last == 0 ? Self(words: words) : ~Self(words: words.map { ~$0 })
    }

    private func twosComplement(_ count: Int) -> [UInt] {
        if isNegative { return (~self).twosComplement(count).map { ~$0 } }
        let words = words
        return words + repeatElement(0, count: count - words.count)
    }
}

extension BigInteger: Comparable {
    /// -1, 0 or 1.
    func order(_ other: Self) -> Int { Int(withNumber { a in other.withNumber { BN_cmp(a, $0) } }).signum() }

    static func == (a: Self, b: Self) -> Bool { a.order(b) == 0 }
    static func < (a: Self, b: Self) -> Bool { a.order(b) < 0 }
}
