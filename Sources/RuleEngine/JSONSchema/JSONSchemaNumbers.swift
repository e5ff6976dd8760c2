/// The keywords of a subschema that apply to numbers.
struct JSONSchemaNumbers: BitwiseCopyable {
    struct Bound: BitwiseCopyable {
        let limit: Value
        let isExclusive: Bool

        var nearestDouble: Double { BigInteger(limit)?.nearestDouble ?? limit.float }
    }

    var lower: Bound?
    var upper: Bound?
    var divisor: Divisor?

    /// The keyword that a number breaks.
    @inline(__always)
    func violation(by number: Value) -> JSONSchemaCause? {
        if let lower, Operators.numberOrder(number, lower.limit) < (lower.isExclusive ? 1 : 0) { return .below(lower) }
        if let upper, Operators.numberOrder(upper.limit, number) < (upper.isExclusive ? 1 : 0) { return .above(upper) }
        if let divisor, !divisor.divides(number) { return .notMultiple(divisor.value) }
        return nil
    }

    /// What ``violation(by:)`` may cost, in the steps of a ``JSONSchemaBudget``.
    @inline(__always)
    func steps(for number: Value) -> Int {
        if number.kind == .bigInteger || divisor?.value.kind == .bigInteger { return divisor == nil ? 32 : 1024 }
        return divisor == nil ? 1 : 8
    }
}

extension JSONSchemaNumbers {
    /// `multipleOf`. A float counts as its shortest decimal, which is what its sender wrote: 19.99 is a multiple of 0.01.
    struct Divisor: BitwiseCopyable {
        let value: Value
        private let decimal: DecimalParts?

        /// - Parameter value: a number above 0.
        init(_ value: Value) {
            self.value = value
            decimal = DecimalParts(value)
        }

        @inline(never)
        func divides(_ number: Value) -> Bool {
            if number.kind == .integer, value.kind == .integer { return number.integer.isMultiple(of: value.integer) }
            guard let divisor = decimal, let dividend = DecimalParts(number) else { return dividesSlowly(number) }
            if dividend.digits == 0 { return true }
            // Neither ends in a zero, so more decimal places than the divisor's leave a remainder.
            guard dividend.exponent >= divisor.exponent else { return false }
            var remainder = dividend.digits % divisor.digits
            // The divisor has fewer than 64 factors 2 or 5, so further tens change nothing.
            for _ in 0..<min(dividend.exponent - divisor.exponent, 64) where remainder != 0 {
                remainder = UInt64(UInt128(remainder) * 10 % UInt128(divisor.digits))
            }
            return remainder == 0
        }

        private func dividesSlowly(_ number: Value) -> Bool {
            let exponent = min(decimal?.exponent ?? 0, DecimalParts(number)?.exponent ?? 0)
            func scaled(_ value: Value) -> BigInteger {
                let parts = DecimalParts(value)
                var result = BigInteger(words: parts.map { [UInt($0.digits)] } ?? Array(value.magnitude))
                let zeros = (parts?.exponent ?? 0) - exponent
                for done in stride(from: 0, to: zeros, by: 18) {
                    result = result * BigInteger(powerOfTenInteger(min(18, zeros - done)))
                }
                return result
            }
            return (scaled(number) % scaled(value)).bitWidth == 0
        }
    }

    /// The magnitude of a number as digits × 10^exponent, without zeros at the end of the digits.
    struct DecimalParts: BitwiseCopyable {
        private(set) var digits: UInt64 = 0
        private(set) var exponent = 0

        /// Nil for a big integer.
        init?(_ number: Value) {
            switch number.kind {
            case .integer: digits = UInt64(number.integer.magnitude)
            case .float: read(number.float.magnitude)
            default: return nil
            }
            while digits != 0, digits.isMultiple(of: 10) {
                digits /= 10
                exponent += 1
            }
        }

        private mutating func read(_ float: Double) {
            // No two decimals of up to 15 digits have the same double.
            for places in 0...22 {
                let scale = powerOfTen(places)
                let scaled = (float * scale).rounded()
                guard scaled < 1e15 else { break }
                guard scaled / scale == float else { continue }
                digits = UInt64(scaled)
                exponent = -places
                return
            }
            let parts = float.description.split(separator: "e")
            exponent = parts.count > 1 ? Int(parts[1]) ?? 0 : 0
            var isFraction = false
            for byte in parts[0].utf8 {
                if byte == UInt8(ascii: ".") {
                    isFraction = true
                } else {
                    digits = digits * 10 + UInt64(byte & 15)
                    if isFraction { exponent -= 1 }
                }
            }
        }
    }
}
