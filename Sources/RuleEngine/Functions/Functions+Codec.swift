internal import Buffers

// Bytes and values in the forms that other systems read. [EMQX rule-sql: encoding]
extension FunctionTable {
    static let codec: [FunctionEntry] = base64 + json + term

    private static let base64: [FunctionEntry] = [
        FunctionEntry(
            "base64_encode", .codec, [.init("s", .string)], returns: .string,
            doc: "Base64 with the standard alphabet and padding.",
            examples: [.init("base64_encode('Hi')", "'SGk='")],
            body: { arguments, context throws(EvaluationError) in
                let bytes = try arguments.text(0, of: "base64_encode")
                let scratch = context.arena.scratch
                scratch.removeAll()
                Base64.append(bytes, to: scratch)
                return try context.arena.string(copying: scratch.bytes)
            }),
        FunctionEntry(
            "base64_decode", .codec, [.init("s", .string)], returns: .string,
            doc: "Decodes base64; white space is skipped, and missing padding or other characters raise an error.",
            examples: [.init("str(base64_decode('SG k='))", "'Hi'"), .init("base64_decode('SGk')", nil)],
            body: { arguments, context throws(EvaluationError) in
                let text = try arguments.text(0, of: "base64_decode")
                let scratch = context.arena.scratch
                scratch.removeAll()
                guard Base64.appendDecoded(text, to: scratch) else {
                    throw .badArgument(function: "base64_decode", reason: "the text is not valid padded base64")
                }
                return try context.arena.string(copying: scratch.bytes)
            }),
    ]

    /// In version 1, a lone text that is not UTF-8 gets U+FFFD, as in EMQX. Any other such text becomes marked Base64.
    static func jsonEncode(_ version: RuleVersion) -> FunctionEntry {
        FunctionEntry(
            "json_encode", .codec, [.init("x", .any)], returns: .string,
            doc: "The value as JSON text without white space.",
            examples: [.init("json_encode([1, 'a'])", "'[1,\"a\"]'"), .init("json_encode(2.0)", "'2.0'")],
            body: { arguments, context throws(EvaluationError) in
                let arena = context.arena
                arena.scratch.removeAll()
                try JSON.append(
                    arguments[0], to: arena.scratch, keepsBytes: arena.keepsBytes,
                    marksText: version >= .v2 || !arguments[0].isText, limit: arena.limit)
                return try arena.string(copying: arena.scratch.bytes)
            })
    }

    private static let json: [FunctionEntry] = [
        jsonEncode(.v1),
        FunctionEntry(
            "json_decode", .codec, [.init("s", .string)], returns: .any,
            doc: "Decodes JSON text, or the payload of a typed topic in its format; invalid input raises an error.",
            examples: [.init("json_decode('[1,2.0]')", "[1, 2.0]"), .init("json_decode('[1,')", nil)],
            body: { arguments, context throws(EvaluationError) in
                let text = try arguments.text(0, of: "json_decode")
                do throws(EvaluationError) {
                    return try context.arena.decode(text)
                } catch .decodeJSON(let offset) {
                    throw .badArgument(function: "json_decode", reason: "the text is not JSON, at byte \(offset)")
                }
            }),
    ]

    private static let term: [FunctionEntry] = [
        FunctionEntry(
            "term_encode", .codec, [.init("x", .any)], returns: .string,
            doc: "The value in Erlang's external term format.",
            examples: [
                .init("base64_encode(term_encode('a'))", "'g20AAAABYQ=='"),
                .init("term_decode(term_encode([1, 2.5]))", "[1, 2.5]"),
            ],
            body: { arguments, context throws(EvaluationError) in
                let scratch = context.arena.scratch
                scratch.removeAll()
                try ErlangTerm.append(arguments[0], to: scratch)
                return try context.arena.string(copying: scratch.bytes)
            }),
        FunctionEntry(
            "term_decode", .codec, [.init("s", .string)], returns: .any,
            doc:
                "Decodes Erlang's external term format; tuples, pids and functions raise an error.",
            examples: [.init("term_decode(base64_decode('g20AAAABYQ=='))", "'a'"), .init("term_decode('abc')", nil)],
            body: { arguments, context throws(EvaluationError) in
                try ErlangTerm.decode(try arguments.text(0, of: "term_decode"), in: context.arena)
            }),
    ]
}
