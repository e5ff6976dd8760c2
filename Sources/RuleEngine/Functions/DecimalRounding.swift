/// `round(x, digits)`. A float is rounded as it is written: 2.675 is a half, although the nearest double lies below it.
enum DecimalRounding {
    static func round(_ value: Value, digits: Int, in arena: Arena) throws(EvaluationError) -> Value {
        guard (-18...18).contains(digits) else {
            throw .badArgument(function: "round", reason: "digits must be from -18 to 18, not \(digits)")
        }
        if value.isInteger { return digits >= 0 ? value : try round(value, to: powerOfTenInteger(-digits), in: arena) }
        let number = try Operators.double("round", value)
        let scale = Double(powerOfTenInteger(abs(digits)))
        func unscaled(_ count: Double) -> Double { digits >= 0 ? count / scale : count * scale }
        let lower = (digits >= 0 ? number.magnitude * scale : number.magnitude / scale).rounded(.down)
        // It has no digits at that place.
        guard lower < 0x1p52, unscaled(lower) != number.magnitude, unscaled(lower + 1) != number.magnitude else {
            return value
        }
        let rounded = unscaled(number.magnitude >= unscaled(lower + 0.5) ? lower + 1 : lower)
        return try Operators.finite("round", number < 0 && rounded > 0 ? -rounded : rounded)
    }

    private static func round(_ value: Value, to unit: Int, in arena: Arena) throws(EvaluationError) -> Value {
        let half = Operators.order(value, .integer(0)) < 0 ? -unit / 2 : unit / 2
        let shifted = try Operators.add(value, .integer(half), arena)
        return try Operators.subtract(shifted, try Operators.remainder(shifted, .integer(unit), arena), arena)
    }
}
