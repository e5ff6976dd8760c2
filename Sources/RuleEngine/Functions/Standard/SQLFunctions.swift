internal import Glibc

/// The functions that version 2 adds, and those to which it gives SQL's meaning. ``SQLCall`` has converted their arguments.
enum SQLFunctions {
    static let all = message + nulls + types + math + conversions + arrays + SQLTextFunctions.all + [increase]

    /// The functions whose result has the type bytes.
    static let givingBytes: Set = [
        "bytes", "base64_decode", "hexstr2bin", "str_utf16_le", "term_encode", "cbor_encode", "msgpack_encode",
        "spb_encode", "sparkplug_encode", "zip", "gzip", "zip_compress",
    ]

    private static let x = FunctionEntry.Parameter("x", .any)
    private static let number = FunctionEntry.Parameter("x", .number)
    private static let array = FunctionEntry.Parameter("array", .array)
    static let values: [FunctionEntry.Parameter] = [
        .init("x", .any, nullable: true), .init("more", .any, rest: true, nullable: true),
    ]

    /// Another name of a function.
    static func synonym(_ name: String, of entry: FunctionEntry) -> FunctionEntry {
        let examples = entry.examples.prefix(1).map {
            FunctionEntry.Example(name + $0.expression.drop { $0 != "(" }, $0.result)
        }
        return FunctionEntry(
            name, entry.group, entry.parameters, returns: entry.returns, doc: "The same as `\(entry.name)`.",
            examples: examples, body: entry.body)
    }

    /// A function of version 1.
    static func shared(_ name: String) -> FunctionEntry {
        guard let entry = FunctionTable.entry(named: name, in: .v1) else { preconditionFailure("\(name) exists.") }
        return entry
    }

    private static let message: [FunctionEntry] = [
        FunctionEntry(
            "clientid", .message, [], returns: .string, pure: false, doc: "The client's id.",
            examples: [.init("clientid()", "clientid")]
        ) { _, context throws(EvaluationError) in try context.event?.value(of: .clientid, in: context) ?? .null },
        FunctionEntry(
            "topic", .message, [.init("n", .integer, optional: true)], returns: .string, pure: false,
            doc: "The message's topic, or its n-th level, counted from 1; NULL if there is no such level.",
            examples: [.init("topic(1)", "'t'"), .init("topic(9)", "NULL")]
        ) { arguments, context throws(EvaluationError) in
            let topic = try context.event?.value(of: .topic, in: context) ?? .null
            guard !arguments.isEmpty, topic.isText else { return topic }
            return FunctionTable.level(try arguments.integer(0, of: "topic"), of: topic.bytes).map(Value.string)
                ?? .null
        },
    ]

    private static let nulls: [FunctionEntry] = [
        FunctionEntry(
            "exists", .null, [.init("path", .any)], returns: .boolean,
            doc: "Whether the member exists, even if it is null.",
            examples: [.init("exists(payload.n)", "true"), .init("exists(payload.nosuch)", "false")]
        ) { arguments, _ in .boolean(!arguments[0].isUndefined) },
        FunctionTable.test("is_null", "The same as `x IS NULL`.", ("is_null(payload.n)", "is_null('')")) {
            $0.isMissing
        },
        FunctionTable.test("is_not_null", "The same as `x IS NOT NULL`.", ("is_not_null('')", "is_not_null(payload.n)"))
        { !$0.isMissing },
        coalesce, synonym("ifnull", of: coalesce),
        choice(
            "coalesce_ne", "The first argument that is neither NULL nor empty text.", ("coalesce_ne('', 'x')", "'x'")
        ) { !$0.isMissing && !($0.isText && $0.count == 0) },
        FunctionEntry(
            "nullif", .null, [x, .init("other", .any)], returns: .any, doc: "NULL if both are equal, and else `x`.",
            examples: [.init("nullif(-999, -999)", "NULL"), .init("nullif(21.5, 'n/a')", "21.5")]
        ) { arguments, context throws(EvaluationError) in
            try isSame(arguments[0], arguments[1], context.arena) ? .null : arguments[0]
        },
        FunctionEntry(
            "is_distinct", .null, [x, .init("other", .any)], returns: .boolean,
            doc: "The same as `x IS DISTINCT FROM other`: whether they differ, with NULL as an ordinary value.",
            examples: [.init("is_distinct(NULL, 1)", "true"), .init("is_distinct(NULL, NULL)", "false")]
        ) { arguments, context throws(EvaluationError) in
            .boolean(try !isSame(arguments[0], arguments[1], context.arena))
        },
    ]

    private static let coalesce = choice(
        "coalesce", "The first argument that is not NULL.", ("coalesce(payload.n, 2)", "2")
    ) { !$0.isMissing }

    private static func choice(
        _ name: String, _ doc: String, _ example: (String, String), _ isWanted: @escaping @Sendable (Value) -> Bool
    ) -> FunctionEntry {
        FunctionEntry(
            name, .null, values, returns: .any, doc: doc + " A single array stands for its elements.",
            examples: [.init(example.0, example.1)]
        ) { arguments, _ in spread(arguments).first(where: isWanted) ?? .null }
    }

    static func spread(_ arguments: Arguments) -> Arguments {
        arguments.count == 1 && arguments[0].kind == .array ? arguments[0].elements : arguments
    }

    private static func isSame(_ a: Value, _ b: Value, _ arena: Arena) throws(EvaluationError) -> Bool {
        a.isMissing || b.isMissing ? a.isMissing == b.isMissing : try SQLComparison.equals(a, b, true, arena) == true
    }

    private static let types: [FunctionEntry] = [
        FunctionTable.test("is_str", "Whether `x` is text.", ("is_str('a')", "is_str(1)")) { $0.isText },
        numberTest("is_num", "a number", ("is_num('1.5')", "is_num('n/a')")) { _ in true },
        numberTest("is_int", "an integer", ("is_int(1)", "is_int(1.0)")) { $0.isInteger },
        numberTest("is_float", "a float", ("is_float(1.0)", "is_float(1)")) { $0.kind == .float },
    ]

    private static func numberTest(
        _ name: String, _ type: String, _ examples: (String, String), _ holds: @escaping @Sendable (Value) -> Bool
    ) -> FunctionEntry {
        FunctionEntry(
            name, .null, [x], returns: .boolean, doc: "Whether `x` is \(type), or the text of one.",
            examples: [.init(examples.0, "true"), .init(examples.1, "false")]
        ) { arguments, context throws(EvaluationError) in
            .boolean(try Coercion.numeric(arguments[0], context.arena).map(holds) ?? false)
        }
    }

    private static let math: [FunctionEntry] = [
        operation(.integerDivide, "The same as `a div b`: the quotient, truncated toward zero.", ("div(-9, 2)", "-4")),
        operation(.remainder, "The same as `a % b`: the remainder, with the sign of `a`.", ("mod(-9, 4)", "-1")),
        synonym("ceiling", of: shared("ceil")), synonym("pow", of: shared("power")),
        FunctionTable.rounding("trunc", "The integer part.", ("trunc(-1.8)", "-1"), .towardZero),
        FunctionTable.float("ln", "The natural logarithm of a positive number.", ("ln(1)", "0.0"), "ln(-1)") {
            log($0)
        },
        synonym("log", of: shared("log10")),
        FunctionEntry(
            "sign", .math, [number], returns: .integer, doc: "-1, 0 or 1.", examples: [.init("sign(-2.5)", "-1")]
        ) { arguments, _ in .integer(Operators.numberOrder(arguments[0], .integer(0))) },
        FunctionEntry(
            "pi", .math, [], returns: .float, doc: "The number π.", examples: [.init("round(pi(), 2)", "3.14")]
        ) { _, _ in .float(.pi) },
        FunctionTable.float("radians", "An angle in degrees as radians.", ("radians(180)", "pi()")) { $0 / 180 * .pi },
        FunctionTable.float("degrees", "An angle in radians as degrees.", ("degrees(pi())", "180.0")) {
            $0 / .pi * 180
        },
        FunctionEntry(
            "atan2", .math, [.init("y", .float), .init("x", .float)], returns: .float,
            doc: "The angle of the point (x, y) in radians.", examples: [.init("atan2(0, 1)", "0.0")]
        ) { arguments, _ in .float(atan2(arguments[0].float, arguments[1].float)) },
        extreme("greatest", sign: 1, ("greatest(1, NULL, '2.5')", "2.5")),
        extreme("least", sign: -1, ("least(1, NULL)", "1")),
        FunctionEntry(
            "counter_step", .math, [number, .init("previous", .number)], returns: .number,
            doc:
                "How far a counter has advanced: the difference, or `x` if it has fallen by more than a tenth, which is taken for a reset.",
            examples: [
                .init("counter_step(5002, 5000)", "2"), .init("counter_step(3, 5002)", "3"),
                .init("counter_step(5001, 5002)", "-1"),
            ]
        ) { arguments, context throws(EvaluationError) in
            let isReset = try Operators.double("", arguments[0]) < 0.9 * Operators.double("", arguments[1])
            return isReset ? arguments[0] : try Operators.subtract(arguments[0], arguments[1], context.arena)
        },
    ]

    /// The compiler takes a call of it for the operator.
    private static func operation(_ operation: ArithmeticOperator, _ doc: String, _ example: (String, String))
        -> FunctionEntry
    {
        FunctionEntry(
            operation.rawValue, .math, [.init("a", .number), .init("b", .number)], returns: .number, doc: doc,
            examples: [.init(example.0, example.1)], body: shared(operation.rawValue).body)
    }

    private static func extreme(_ name: String, sign: Int, _ example: (String, String)) -> FunctionEntry {
        FunctionEntry(
            name, .math, values, returns: .any,
            doc: "The \(name) argument that is not NULL. If one is a number, all are read as numbers.",
            examples: [.init(example.0, example.1)]
        ) { arguments, context throws(EvaluationError) in
            let candidates = spread(arguments)
            let wantsNumbers = candidates.contains { $0.isNumber }
            var best = Value.null
            for candidate in candidates {
                let value = wantsNumbers ? try Coercion.number(candidate, context.frame) : candidate
                guard !value.isMissing else { continue }
                let order = best.isMissing ? sign : try SQLComparison.order(value, best, context.arena)
                if order?.signum() == sign { best = value }
            }
            return best
        }
    }

    private static let conversions: [FunctionEntry] = [
        FunctionTable.jsonEncode(.v2),
        FunctionEntry(
            "number", .conversion, [x], returns: .number,
            doc: "The number that a value is or spells, or a boolean as 1 or 0; NULL for other values.",
            examples: [.init("number(' 1e3 ')", "1000.0"), .init("number('n/a')", "NULL")]
        ) { arguments, context throws(EvaluationError) in try castToNumber(arguments[0], context) },
        fromNumber("int", "As `number`, rounded down.", [.init("int('-1.1')", "-2")]),
        fromNumber(
            "float", "As `number`, but a float; rounded to `decimals` (1 to 253) if given.",
            [.init("float('-2')", "-2.0"), .init("float(3.14159, 2)", "3.14")]),
        FunctionEntry(
            "bool", .conversion, [.init("x", .boolean)], returns: .boolean,
            doc: "Whether a number is not 0. Text may also be true, yes, on, false, no or off; other values give NULL.",
            examples: [.init("bool('ON')", "true"), .init("bool('maybe')", "NULL")]
        ) { arguments, _ in arguments[0] },
        FunctionEntry(
            "str", .conversion, [x], returns: .string,
            doc: "The value as text: arrays and objects as JSON, and bytes as they are.",
            examples: [.init("str(1.50)", "'1.5'"), .init("str([72, 105])", "'[72,105]'")]
        ) { arguments, context throws(EvaluationError) in .string(try Coercion.text(arguments[0], context.arena).bytes)
        },
        FunctionEntry(
            "bytes", .conversion, [x], returns: .string,
            doc: "A text, or an array of numbers from 0 to 255, as bytes, which JSON has as Base64.",
            examples: [.init("json_encode(bytes('hi'))", "'\"aGk=\"'")]
        ) { arguments, context throws(EvaluationError) in
            .string(try arguments.flatBytes(0, of: "bytes", in: context.arena))
        },
    ]

    private static func castToNumber(_ value: Value, _ context: EvaluationContext) throws(EvaluationError) -> Value {
        value.kind == .boolean ? .integer(value.isTrue ? 1 : 0) : try Coercion.number(value, context.frame)
    }

    private static func fromNumber(_ name: String, _ doc: String, _ examples: [FunctionEntry.Example]) -> FunctionEntry
    {
        let entry = shared(name)
        return FunctionEntry(name, .conversion, entry.parameters, returns: entry.returns, doc: doc, examples: examples)
        {
            [body = entry.body] arguments, context throws(EvaluationError) in
            UnsafeMutableBufferPointer(mutating: arguments)[0] = try castToNumber(arguments[0], context)
            return arguments[0].isMissing ? .null : try body(arguments, context)
        }
    }

    private static let arrays: [FunctionEntry] = [
        FunctionEntry(
            "nth", .array, [.init("n", .integer), array], returns: .any,
            doc: "The n-th element, counted from 1, or from the end if `n` is negative; NULL if there is none.",
            examples: [.init("nth(2, [3, 1, 2])", "1"), .init("nth(4, [3, 1, 2])", "NULL")]
        ) { arguments, _ throws(EvaluationError) in arguments[1].element(try arguments.integer(0, of: "nth")) },
        FunctionEntry(
            "first", .array, [array], returns: .any, doc: "The first element, or NULL.",
            examples: [.init("first([3, 1, 2])", "3")]
        ) { arguments, _ in arguments[0].element(1) },
        FunctionEntry(
            "last", .array, [array], returns: .any, doc: "The last element, or NULL.",
            examples: [.init("last([3, 1, 2])", "2")]
        ) { arguments, _ in arguments[0].element(-1) },
        FunctionEntry(
            "element", .array, [x, .init("index_or_key", .any)], returns: .any,
            doc: "An array's element or an object's member, or NULL. `f(x)[2]` and `f(x).key` are short for it.",
            examples: [.init("element([3, 1, 2], 1 + 2)", "2"), .init("element(payload.a, 'b')", "1")]
        ) { arguments, context throws(EvaluationError) in
            arguments[0].kind == .array || arguments[1].isNumber && arguments[0].kind != .object
                ? try arguments[0].step(index: Coercion.integer(arguments[1], context.frame).integer, in: context.arena)
                : try arguments[0].step(key: Coercion.text(arguments[1], context.arena).bytes, in: context.arena)
        },
        FunctionEntry(
            "contains", .array, [x, array], returns: .boolean, doc: "Whether an element equals `x`.",
            examples: [.init("contains('a', ['a', 'b'])", "true"), .init("contains(1.0, [1])", "true")]
        ) { arguments, context throws(EvaluationError) in
            for element in arguments[1].elements where try isSame(arguments[0], element, context.arena) { return .true }
            return .false
        },
    ]

    /// The parser replaces a call of it.
    private static let increase = FunctionEntry(
        "increase", .window, [number], returns: .number, pure: false,
        doc: "How far a counter such as a meter has advanced since the previous window, also across resets to 0. "
            + "It is `sum(counter_step(x, lag(x)))`, so it takes messages in the order of their arrival.",
        examples: [.init("SELECT increase(payload.temp) FROM \"t\" GROUP BY tumblingwindow(mi, 1)", "[26]")],
        body: shared("sum").body)
}
