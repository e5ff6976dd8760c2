internal import Buffers

// jq over JSON. [EMQX rule-sql: jq]
extension FunctionTable {
    static let jq: [FunctionEntry] = [
        FunctionEntry(
            "jq", .jq, [.init("program", .string), .init("json", .any), .init("timeout", .integer, optional: true)],
            returns: .array, pure: false,
            doc: """
                All results of a jq program over JSON text or a value, as an array. It raises an error if the program \
                fails, or runs longer than `timeout` milliseconds or the rest of the rule's 50 ms. Needs Debian's \
                package libjq1. An integer beyond 2^53 stays exact where the program copies it; a result that depends \
                on rounding it raises an error. Differs from EMQX: programs see no environment and no modules.
                """,
            examples: [
                .init("jq('.a + 1, .b[]', '{\"a\":1,\"b\":[3]}')", "[2, 3]"),
                .init("jq('.id', '{\"id\":1234567890123456789}')", "[1234567890123456789]"),
                .init("jq('.id + 1', '{\"id\":1234567890123456789}')", nil),
                .init("jq('.a |', '{}')", nil),
            ],
            body: { arguments, context throws(EvaluationError) in
                let program = try arguments.text(0, of: "jq")
                var timeout = Int.max
                if arguments.count > 2 {
                    guard arguments[2].kind == .integer, 1...86_400_000 ~= arguments[2].integer else {
                        throw .badArgument(function: "jq", reason: "the timeout must be from 1 ms to 1 day")
                    }
                    timeout = arguments[2].integer * 1_000_000
                }
                let input = try json(arguments[1], in: context.arena)
                let results = try JQIntegers.results(over: input, in: context.arena) { input throws(EvaluationError) in
                    let nanoseconds = min(timeout, try context.frame.timeLeft())
                    let (results, microseconds) = try context.jqPrograms.run(
                        program, over: input, microseconds: max(1000, nanoseconds / 1000), in: context.arena)
                    context.frame.takeTime(microseconds * 1000)
                    return results
                }
                return try JQPrograms.value(results, in: context.arena)
            })
    ]

    /// Text that is JSON as it is; a typed payload and other values as JSON text.
    private static func json(_ value: Value, in arena: Arena) throws(EvaluationError) -> Bytes {
        if value.isText, arena.codec(of: value.bytes) == nil { return value.bytes }
        let value = value.isText ? try arena.decode(value.bytes) : value
        arena.scratch.removeAll()
        try arena.appendJSON(value, to: arena.scratch)
        return try arena.string(copying: arena.scratch.bytes).bytes
    }
}
