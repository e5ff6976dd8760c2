import Buffers

/// The functions of a ``VariformExpression``: those of version 1 of the rule language that need no rule, and those that
/// EMQX has only in such expressions. [EMQX variform]
enum VariformFunctions {
    struct Function: Sendable {
        var takes: @Sendable (Int) -> Bool
        var isPure = true
        var mayBeSlow = false
        var body: FunctionBody

        init(_ counts: ClosedRange<Int>, pure: Bool = true, body: @escaping FunctionBody) {
            takes = { counts.contains($0) }
            isPure = pure
            self.body = body
        }

        init(_ entry: FunctionEntry) {
            takes = { entry.takes($0) }
            isPure = entry.isPure
            mayBeSlow = entry.mayBeSlow
            body = entry.body
        }
    }

    /// The compiler has these, since they do not evaluate all arguments.
    private static let conditions = ["iif", "coalesce", "is_empty", "is_empty_val"]
    private static let aliases = [
        "any_to_str": "str", "maps.new": "map_new", "maps.keys": "map_keys", "maps.values": "map_values",
        "lists.nth": "nth", "lists.last": "last", "lists.member": "contains",
    ]

    private static let all: [String: Function] = {
        let groups: [FunctionEntry.Group] = [.message, .window, .jq]
        let prefixes = ["kv_store_", "proc_dict_", "schema_", LookupTable.functionName]
        var all: [String: Function] = [:]
        for entry in FunctionTable.first
        where !groups.contains(entry.group) && !prefixes.contains(where: entry.name.hasPrefix) {
            all[entry.name] = Function(entry)
        }
        for (alias, name) in aliases { all[alias] = all[name] }
        return [comparisons, numbers, objects].reduce(all) { $0.merging($1) { $1 } }
    }()

    static func function(named name: String, count: Int, for purpose: VariformExpression.Purpose)
        throws(VariformError) -> Function
    {
        let wrongCount = VariformError("\(name) does not take \(count.counting("argument"))")
        guard !conditions.contains(name) else { throw wrongCount }
        // An attribute stays unset if its part is missing. An empty part would give several clients the same one.
        let function = name == "nth" && purpose != .clientAttribute ? nthOrEmpty : all[name]
        guard let function else {
            let hint = Suggestion.hint(for: name, among: all.keys.sorted() + conditions).map { "; \($0)" }
            throw VariformError("\"\(name)\" is not a function\(hint ?? "")")
        }
        guard function.isPure || purpose != .clientAttribute else {
            throw VariformError("\(name) is available only in transformations")
        }
        guard function.takes(count) else { throw wrongCount }
        return function
    }

    private static let nthOrEmpty = Function(2...2) { arguments, _ throws(EvaluationError) in
        let number = arguments[0].isText ? NumberText.integer(arguments[0].bytes) : try arguments.integer(0, of: "nth")
        let elements = try arguments.array(1, of: "nth")
        guard let number, number >= 1 else { throw invalid }
        return number <= elements.count ? elements[number - 1] : .emptyString
    }

    /// The caller replaces it with an error that names the function.
    private static let invalid = EvaluationError.badArgument(function: "", reason: "")

    // MARK: Comparisons

    private static var comparisons: [String: Function] {
        typealias Order = @Sendable (Arguments, Arena) throws(EvaluationError) -> Int
        let ofTexts: Order = { arguments, arena throws(EvaluationError) in
            compareBytes(try arguments[0].text(in: arena).bytes, try arguments[1].text(in: arena).bytes)
        }
        let ofNumbers: Order = { arguments, _ throws(EvaluationError) in
            guard arguments[0].isNumber, arguments[1].isNumber else { throw invalid }
            return Operators.order(arguments[0], arguments[1])
        }
        let results: [String: @Sendable (Int) -> Value] = [
            "eq": { .boolean($0 == 0) }, "neq": { .boolean($0 != 0) }, "lt": { .boolean($0 < 0) },
            "lte": { .boolean($0 <= 0) }, "gt": { .boolean($0 > 0) }, "gte": { .boolean($0 >= 0) },
            "comp": { $0 == 0 ? .string("eq") : $0 < 0 ? .string("lt") : .string("gt") },
        ]
        var functions: [String: Function] = [:]
        for (prefix, order) in [("str_", ofTexts), ("num_", ofNumbers)] {
            for (name, result) in results {
                functions[prefix + name] = Function(2...2) { arguments, context throws(EvaluationError) in
                    result(try order(arguments, context.arena))
                }
            }
        }
        functions["not"] = Function(1...1) { arguments, _ throws(EvaluationError) in
            guard let value = arguments[0].truthValue else { throw invalid }
            return .boolean(!value)
        }
        return functions
    }

    // MARK: Numbers

    private static var numbers: [String: Function] {
        [
            "int2hexstr": Function(1...1) { arguments, context throws(EvaluationError) in
                try context.arena.string(String(try arguments.smallInteger(0, of: ""), radix: 16, uppercase: true))
            },
            "rand_int": Function(1...1, pure: false) { arguments, context throws(EvaluationError) in
                guard case let limit = try arguments.smallInteger(0, of: ""), limit >= 1 else { throw invalid }
                return .integer(Int(context.random.next() % UInt64(limit)) + 1)
            },
            "rand_str": Function(1...1, pure: false) { arguments, context throws(EvaluationError) in
                guard case let count = try arguments.smallInteger(0, of: ""), count >= 1 else { throw invalid }
                let letters = Value.string("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz").bytes
                let text = try context.arena.bytes(count: count)
                for index in text.indices { text[index] = letters[Int(context.random.next() % UInt64(letters.count))] }
                return .string(Bytes(text))
            },
            "hash_to_range": Function(3...3) { arguments, _ throws(EvaluationError) in
                guard case let text = try arguments.text(0, of: ""), !text.isEmpty else { throw invalid }
                return try inRange(
                    DigestAlgorithm(named: Value.string("sha256").bytes, function: "").digest(of: text, function: ""),
                    arguments)
            },
            "map_to_range": Function(3...3) { arguments, _ throws(EvaluationError) in
                if arguments[0].isText, arguments[0].count > 0 { return try inRange(arguments[0].bytes, arguments) }
                let (start, count) = try range(arguments)
                let (result, overflow) = start.addingReportingOverflow(try arguments.smallInteger(0, of: "") % count)
                guard !overflow else { throw invalid }
                return .integer(result)
            },
        ]
    }

    /// The integers from the second argument to the third.
    private static func range(_ arguments: Arguments) throws(EvaluationError) -> (start: Int, count: Int) {
        let start = try arguments.smallInteger(1, of: "")
        let (span, overflow) = try arguments.smallInteger(2, of: "").subtractingReportingOverflow(start)
        guard !overflow, span >= 0, span < .max else { throw invalid }
        return (start, span + 1)
    }

    /// - Parameter number: unsigned, with its most significant byte first.
    private static func inRange(_ number: some Sequence<UInt8>, _ arguments: Arguments) throws(EvaluationError) -> Value
    {
        let (start, count) = try range(arguments)
        return .integer(start + Int(number.reduce(0 as UInt128) { ($0 << 8 | UInt128($1)) % UInt128(count) }))
    }

    // MARK: Objects

    private static var objects: [String: Function] {
        [
            "maps.get": Function(2...3) { arguments, _ throws(EvaluationError) in
                let value = try object(arguments[1]).member(try arguments.text(0, of: ""))
                guard !value.isUndefined || arguments.count == 3 else { throw invalid }
                return value.isUndefined ? arguments[2] : value
            },
            "maps.is_key": Function(2...2) { arguments, _ throws(EvaluationError) in
                .boolean(!(try object(arguments[1]).member(try arguments.text(0, of: "")).isUndefined))
            },
            "maps.put": Function(3...3) { arguments, context throws(EvaluationError) in
                try object(arguments[2]).setting(try arguments.text(0, of: ""), to: arguments[1], in: context.arena)
            },
            "maps.merge": Function(2...2) { arguments, context throws(EvaluationError) in
                try context.arena.object(Array(try object(arguments[0]).members) + (try object(arguments[1]).members))
            },
            "maps.remove": Function(2...2) { arguments, context throws(EvaluationError) in
                try select(Arguments(rebasing: arguments[..<1]), of: arguments[1], keeps: false, context)
            },
            "maps.without": Function(2...2) { arguments, context throws(EvaluationError) in
                try select(try arguments.array(0, of: ""), of: arguments[1], keeps: false, context)
            },
            "maps.with": Function(2...2) { arguments, context throws(EvaluationError) in
                try select(try arguments.array(0, of: ""), of: arguments[1], keeps: true, context)
            },
        ]
    }

    private static func object(_ value: Value) throws(EvaluationError) -> Value {
        guard value.kind == .object else { throw invalid }
        return value
    }

    /// - Parameter keeps: whether the result has the members with these keys, or the others.
    private static func select(_ keys: Arguments, of value: Value, keeps: Bool, _ context: EvaluationContext)
        throws(EvaluationError)
        -> Value
    {
        let members = try object(value).members
        // Both may come from a payload.
        try context.frame.takeSteps(keys.count * members.count / 16)
        let selected = try context.arena.allocate(Member.self, count: members.count)
        var count = 0
        for member in members where keys.contains(where: { compareBytes($0.bytes, member.key) == 0 }) == keeps {
            selected[count] = member
            count += 1
        }
        return .object(UnsafeBufferPointer(rebasing: selected[..<count]))
    }
}
