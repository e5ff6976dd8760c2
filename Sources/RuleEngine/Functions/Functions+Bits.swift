// Integers as two's complement of any size, and the sizes of strings. [EMQX rule-sql: bits]
extension FunctionTable {
    static let bits: [FunctionEntry] = operations + shifts + sizes + [subbits]

    private static let operations: [FunctionEntry] = [
        FunctionEntry(
            "bitnot", .bits, [.init("a", .integer)], returns: .integer, doc: "An integer with all bits inverted.",
            examples: [.init("bitnot(10)", "-11"), .init("bitnot(18446744073709551615)", "-18446744073709551616")],
            body: { arguments, context throws(EvaluationError) in
                if arguments[0].kind == .integer { return .integer(~arguments[0].integer) }
                return try context.arena.integer(~(try arguments.bigInteger(0, of: "bitnot")))
            }),
        operation("bitand", "The bitwise AND.", ("bitand(12, 10)", "8"), { $0 & $1 }),
        operation("bitor", "The bitwise OR.", ("bitor(12, 10)", "14"), { $0 | $1 }),
        operation("bitxor", "The bitwise XOR.", ("bitxor(12, 10)", "6"), { $0 ^ $1 }),
    ]

    private static let shifts: [FunctionEntry] = [
        FunctionEntry(
            "bitsl", .bits, [.init("a", .integer), .init("n", .integer)], returns: .integer,
            doc: "An integer shifted to the left by `n` bits, to the right when `n` is negative; no bits are lost.",
            examples: [.init("bitsl(1, 70)", "1180591620717411303424"), .init("bitsl(16, -2)", "4")],
            body: { arguments, context throws(EvaluationError) in
                try shift("bitsl", arguments, left: try arguments.integer(1, of: "bitsl"), context.arena)
            }),
        FunctionEntry(
            "bitsr", .bits, [.init("a", .integer), .init("n", .integer)], returns: .integer,
            doc: "An integer shifted to the right by `n` bits, rounding down, to the left when `n` is negative.",
            examples: [.init("bitsr(-16, 2)", "-4"), .init("bitsr(-1, 100)", "-1")],
            body: { arguments, context throws(EvaluationError) in
                let distance = try arguments.integer(1, of: "bitsr")
                let left = distance == Int.min ? Int.max : -distance
                return try shift("bitsr", arguments, left: left, context.arena)
            }),
    ]

    private static let sizes: [FunctionEntry] = [
        FunctionEntry(
            "bitsize", .bits, [.init("s", .string)], returns: .integer, doc: "The size of a string in bits.",
            examples: [.init("bitsize('a')", "8")],
            body: { arguments, _ throws(EvaluationError) in
                .integer(try BitRange(whole: arguments[0], "bitsize").count)
            }),
        FunctionEntry(
            "bytesize", .bits, [.init("s", .string)], returns: .integer,
            doc: "The size in bytes.",
            examples: [.init("bytesize('abc')", "3")],
            body: { arguments, context throws(EvaluationError) in
                .integer(try arguments.flatBytes(0, of: "bytesize", in: context.arena).count)
            }),
    ]
}

extension FunctionTable {
    private static func operation(
        _ name: String, _ doc: String, _ example: (String, String), _ combine: @escaping @Sendable (Int, Int) -> Int
    ) -> FunctionEntry {
        FunctionEntry(
            name, .bits, [.init("a", .integer), .init("b", .integer)], returns: .integer, doc: doc,
            examples: [.init(example.0, example.1)],
            body: { arguments, context throws(EvaluationError) in
                if arguments[0].kind == .integer, arguments[1].kind == .integer {
                    return .integer(combine(arguments[0].integer, arguments[1].integer))
                }
                let left = try arguments.bigInteger(0, of: name)
                return try context.arena.integer(
                    left.combined(with: try arguments.bigInteger(1, of: name), by: combine))
            })
    }

    /// - Parameter distance: of any size; negative for a shift to the right.
    private static func shift(
        _ name: String, _ arguments: Arguments, left distance: Int, _ arena: Arena
    ) throws(EvaluationError) -> Value {
        let value = arguments[0]
        if value.kind == .integer {
            // A negative distance shifts to the right, and rounds down.
            let shifted = value.integer << distance
            if distance <= 0 || shifted >> distance == value.integer { return .integer(shifted) }
        }
        let number = try arguments.bigInteger(0, of: name)
        if distance >= 0 {
            guard distance <= BigIntegerLimits.words * UInt.bitWidth else { throw .memoryLimit }
            return try arena.integer(number << distance)
        }
        let places = Int(Swift.min(distance.magnitude, UInt(BigIntegerLimits.words * UInt.bitWidth)))
        return try arena.integer(number >> places)
    }
}
