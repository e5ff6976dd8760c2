/// The arithmetic of version 2, and `||`. The result is NULL if an operand is NULL or not a number. [ADR-0069]
enum SQLArithmetic {
    static func evaluator(_ operation: ArithmeticOperator, _ left: @escaping Evaluator, _ right: @escaping Evaluator)
        -> Evaluator
    {
        switch operation {
        case .add: { frame throws(EvaluationError) in try numbers(left, right, frame, Operators.add) }
        case .subtract: { frame throws(EvaluationError) in try numbers(left, right, frame, Operators.subtract) }
        case .multiply: { frame throws(EvaluationError) in try numbers(left, right, frame, Operators.multiply) }
        case .divide: { frame throws(EvaluationError) in try numbers(left, right, frame, Operators.divide) }
        case .integerDivide: { frame throws(EvaluationError) in try numbers(left, right, frame, quotient) }
        case .remainder: { frame throws(EvaluationError) in try numbers(left, right, frame, remainder) }
        case .concatenate:
            { frame throws(EvaluationError) in try concatenate(try left(frame), try right(frame), frame.arena) }
        }
    }

    static func sign(_ operand: @escaping Evaluator, negates: Bool) -> Evaluator {
        { frame throws(EvaluationError) in
            let number = try Coercion.number(try operand(frame), frame)
            return negates && !number.isMissing ? try Operators.negate(number, frame.arena) : number
        }
    }

    /// `array[first..last]`.
    static func slice(_ array: @escaping Evaluator, _ first: Int, _ last: Int) -> Evaluator {
        { frame throws(EvaluationError) in
            let value = try array(frame)
            if value.kind == .array { return try value.slice(first, last) }
            return value.isMissing ? .null : frame.unusable.note(value, wanted: .array)
        }
    }

    @inline(__always)
    private static func numbers(
        _ left: Evaluator, _ right: Evaluator, _ frame: EvaluationFrame,
        _ apply: (Value, Value, Arena) throws(EvaluationError) -> Value
    ) throws(EvaluationError) -> Value {
        let a = try Coercion.number(try left(frame), frame)
        let b = try Coercion.number(try right(frame), frame)
        return a.kind == .null || b.kind == .null ? .null : try apply(a, b, frame.arena)
    }

    private static func quotient(_ a: Value, _ b: Value, _ arena: Arena) throws(EvaluationError) -> Value {
        guard a.kind == .float || b.kind == .float else { return try Operators.integerDivide(a, b, arena) }
        return try FunctionTable.integer("div", try Operators.divide(a, b, arena), .towardZero, arena)
    }

    private static func remainder(_ a: Value, _ b: Value, _ arena: Arena) throws(EvaluationError) -> Value {
        guard a.kind == .float || b.kind == .float else { return try Operators.remainder(a, b, arena) }
        let divisor = try Operators.double("mod", b)
        guard divisor != 0 else { throw .arithmetic("mod by zero") }
        return .float(try Operators.double("mod", a).truncatingRemainder(dividingBy: divisor))
    }

    /// The result is bytes if an operand is.
    static func concatenate(_ a: Value, _ b: Value, _ arena: Arena) throws(EvaluationError) -> Value {
        guard !a.isMissing, !b.isMissing else { return .null }
        let left = try Coercion.text(a, arena)
        let joined = try Operators.add(left, try Coercion.text(b, arena), arena)
        return a.isBinary || b.isBinary ? .binary(joined.bytes) : joined
    }
}
