// The numbers of binary formats as values.
extension Value {
    /// Exact: beyond the range of Int64 it is a big integer.
    @inline(__always)
    static func unsigned(_ number: UInt64, in arena: Arena) throws(EvaluationError) -> Value {
        if number <= Int64.max { return Value(kind: .integer, bits: number) }
        let word = try arena.allocate(UInt.self, count: 1)
        word[0] = UInt(number)
        return Value(kind: .bigInteger, bits: address(word.baseAddress), count: 1)
    }

    /// NaN and the infinities become the strings that protobuf's JSON mapping has for them.
    @inline(__always)
    static func double(_ number: Double) -> Value {
        if number.isFinite { return .float(number) }
        return number.isNaN ? .string("NaN") : number > 0 ? .string("Infinity") : .string("-Infinity")
    }

    /// The shortest decimal that identifies a 32-bit float, so that a sensor's 23.1 is not 23.100000381469727.
    static func single(_ number: Float) -> Value {
        let wide = Double(number)
        guard number.isFinite, number != 0 else { return double(wide) }
        guard (1e-4..<1e7).contains(wide.magnitude) else { return .float(Double(number.description) ?? wide) }
        // Powers of ten up to 1e22 are exact, so each quotient is the double nearest to its decimal.
        var scale = 1.0
        while wide.magnitude * scale < 1e5 { scale *= 10 }
        while true {
            let decimal = (wide * scale).rounded(.toNearestOrEven) / scale
            if Float(decimal) == number { return .float(decimal) }
            scale *= 10
        }
    }
}
