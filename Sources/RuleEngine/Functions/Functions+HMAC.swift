internal import Buffers

// Message authentication codes. Beyond EMQX. [RFC 2104]
extension FunctionTable {
    /// The examples are test case 2 of RFC 2202 and RFC 4231.
    static let hmac: [FunctionEntry] = [
        FunctionEntry(
            "hmac", .hash, [.init("name", .string)] + parameters, returns: .string,
            doc: "The HMAC of `s` with a digest that `hash` knows. The encoding is `hex` (lower case, the default), "
                + "`base64` or `binary`. An empty key raises an error. Take the key from a secret, as "
                + "`'${env:NAME}'`, `'${file:/path}'` or `getenv('NAME')`. Not in EMQX.",
            examples: [
                .init("hmac('md5', \(testCase))", "'750c783e6ab0b503eaa86e310a5db738'"),
                .init("hmac('sha1', \(testCase), 'base64')", "'7/zfauXrL6LSdBbV8YTfnCWafHk='"),
                .init("bytesize(hmac('sha384', \(testCase), 'binary'))", "48"),
                .init("hmac('sha256', '', 'abc')", nil),
            ],
            body: { arguments, context throws(EvaluationError) in
                let algorithm = try DigestAlgorithm(named: try arguments.text(0, of: "hmac"), function: "hmac")
                return try code(algorithm, arguments, from: 1, function: "hmac", in: context.arena)
            }),
        fixed("hmac_sha1", .sha1, "'effcdf6ae5eb2fa2d27416d5f184df9c259a7c79'"),
        fixed("hmac_sha256", .sha256, "'5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843'"),
        fixed(
            "hmac_sha512", .sha512,
            "'164b7a7bfcf819e2e395fbe73b56e0a387bd64222e831fd610270cd7ea250554"
                + "9758bf75c05a994a6d034f65f8f0e6fdcaeab1a34d4a6b4b636e070a38bce737'"),
    ]

    private static let testCase = "'Jefe', 'what do ya want for nothing?'"
    private static let parameters: [FunctionEntry.Parameter] = [
        .init("key", .string), .init("s", .string), .init("encoding", .string, optional: true),
    ]

    private static func fixed(_ name: String, _ algorithm: DigestAlgorithm, _ result: String) -> FunctionEntry {
        FunctionEntry(
            name, .hash, parameters, returns: .string, doc: "Short for `hmac('\(algorithm.rawValue)', …)`.",
            examples: [.init("\(name)(\(testCase))", result)],
            body: { arguments, context throws(EvaluationError) in
                try code(algorithm, arguments, from: 0, function: name, in: context.arena)
            })
    }

    /// No error quotes an argument: a caller may have put the key in the wrong place.
    ///
    /// - Parameter first: the index of the key, which the text and the encoding follow.
    private static func code(
        _ algorithm: DigestAlgorithm, _ arguments: Arguments, from first: Int, function: String, in arena: Arena
    ) throws(EvaluationError) -> Value {
        let key = try arguments.text(first, of: function)
        // `getenv` gives empty text for a variable that is not set, and anybody could forge that code.
        guard !key.isEmpty else {
            throw .badArgument(function: function, reason: "the key is empty; is its secret set on this node?")
        }
        let code = try algorithm.hmac(of: try arguments.subject(first + 1, of: function), key: key, function: function)
        let encoding = arguments.count > first + 2 ? try arguments.text(first + 2, of: function) : nil
        arena.scratch.removeAll()
        switch encoding.map({ String(decoding: $0, as: UTF8.self) }) {
        case nil, "hex": code.withUnsafeBytes { HexText.append($0, to: arena.scratch) }
        case "base64": code.withUnsafeBytes { Base64.append($0, to: arena.scratch) }
        case "binary": code.withUnsafeBytes { arena.scratch.append($0) }
        default: throw .badArgument(function: function, reason: "the encoding must be hex, base64 or binary")
        }
        return try arena.string(copying: arena.scratch.bytes)
    }
}
