/// A function call in version 2. Each argument is converted to its parameter's type, and NULL gives NULL. [ADR-0069]
enum SQLCall {
    /// The arguments that functions of both versions take although they are NULL.
    private static let nullableArguments: [String: Set<Int>] = [
        "map_get": [1, 2], "map_put": [1, 2], "mget": [2], "mput": [1], "kv_store_get": [1], "kv_store_put": [1],
        "proc_dict_put": [1],
    ]

    private struct Argument {
        let kind: FunctionEntry.Kind
        let fitting: UInt32
        let isNullable: Bool
    }

    /// - Parameter body: that of the entry, or one that is bound to a table or a schema.
    static func body(of entry: FunctionEntry, _ body: @escaping FunctionBody, count: Int) -> FunctionBody {
        guard count > 0, entry.name != "exists" else { return body }
        let parameters = (0..<count).map { index in
            let parameter = entry.parameters[min(index, entry.parameters.count - 1)]
            let isNullable =
                parameter.isNullable || nullableArguments[entry.name]?.contains(index) == true
                || entry.group == .null && entry.name != "is_empty"
            return Argument(kind: parameter.kind, fitting: kinds(fitting: parameter.kind), isNullable: isNullable)
        }
        let givesBytes = SQLFunctions.givingBytes.contains(entry.name)
        // A device's time in seconds may have a fraction.
        let dropsFractions = entry.group == .date
        return { arguments, context throws(EvaluationError) in
            // The caller has put them into the arena for this call alone.
            let values = UnsafeMutableBufferPointer(mutating: arguments)
            for index in 0..<values.count {
                let parameter = parameters[index]
                if !fits(values[index], parameter.fitting) {
                    values[index] = try converted(values[index], to: parameter.kind, dropsFractions, context.frame)
                    if values[index].kind == .null, !parameter.isNullable { return .null }
                }
            }
            let result = try body(arguments, context)
            return givesBytes && result.kind == .string ? .binary(result.bytes) : result
        }
    }

    /// The usual calls in one closure, which goes to the function's own body if no argument needs a conversion.
    /// - Returns: nil for the other calls.
    static func evaluator(of entry: FunctionEntry, _ plain: @escaping FunctionBody, _ arguments: [CompiledExpression])
        -> Evaluator?
    {
        guard (1...2).contains(arguments.count), !SQLFunctions.givingBytes.contains(entry.name) else { return nil }
        let converting = body(of: entry, plain, count: arguments.count)
        let slowness = entry.mayBeSlow ? EvaluationLimits.slowCall : 0
        let first = arguments[0].evaluate
        let firstKinds = kinds(fitting: entry.parameters[0].kind)
        guard arguments.count == 2 else {
            return { frame throws(EvaluationError) in
                let values = try frame.arena.allocate(Value.self, count: 1)
                values[0] = try first(frame)
                frame.hasten(for: values[0])
                frame.hasten(slowness)
                try frame.takeSteps(1)
                guard fits(values[0], firstKinds) else { return try frame.call(converting, Arguments(values)) }
                return try frame.call(plain, Arguments(values))
            }
        }
        let second = arguments[1].evaluate
        let secondKinds = kinds(fitting: entry.parameters[min(1, entry.parameters.count - 1)].kind)
        return { frame throws(EvaluationError) in
            let values = try frame.arena.allocate(Value.self, count: 2)
            values[0] = try first(frame)
            values[1] = try second(frame)
            frame.hasten(for: values[0])
            frame.hasten(for: values[1])
            frame.hasten(slowness)
            try frame.takeSteps(1)
            guard fits(values[0], firstKinds), fits(values[1], secondKinds) else {
                return try frame.call(converting, Arguments(values))
            }
            return try frame.call(plain, Arguments(values))
        }
    }

    /// The kinds of values that need no conversion, with one bit for each.
    private static func kinds(fitting kind: FunctionEntry.Kind) -> UInt32 {
        func bits(_ kinds: Value.Kind...) -> UInt32 { kinds.reduce(0) { $0 | 1 << $1.rawValue } }
        return switch kind {
        case .string: bits(.string, .bitString)
        case .number: bits(.integer, .bigInteger, .float)
        case .integer: bits(.integer, .bigInteger)
        case .float: bits(.float)
        case .boolean: bits(.boolean)
        case .array: bits(.array)
        case .any, .object, .undefined: ~bits(.undefined, .null)
        }
    }

    @inline(__always)
    private static func fits(_ value: Value, _ kinds: UInt32) -> Bool { kinds &>> UInt32(value.kind.rawValue) & 1 != 0 }

    @inline(never)
    private static func converted(
        _ value: Value, to kind: FunctionEntry.Kind, _ dropsFractions: Bool, _ frame: EvaluationFrame
    ) throws(EvaluationError) -> Value {
        guard !value.isMissing else { return .null }
        switch kind {
        case .string: return try Coercion.text(value, frame.arena)
        case .integer where !dropsFractions: return try Coercion.integer(value, frame)
        case .number, .integer, .float:
            let number = try Coercion.number(value, frame)
            if number.isMissing || kind == .number { return number }
            return kind == .float
                ? .float(try Operators.double("", number)) : try FunctionTable.integer("", number, .down, frame.arena)
        case .boolean: return try Coercion.boolean(value, frame)
        case .array: return frame.unusable.note(value, wanted: .array)
        case .any, .object, .undefined: return value
        }
    }
}
