import RuleEngine

/// Compiles `.proto` text with libprotobuf.
enum ProtoCompiler {
    struct Problem {
        /// A key of `files`.
        var file: String
        /// From 1, like the column.
        var line: Int
        var column: Int
        var message: String
    }

    struct Failure: Error {
        var problems: [Problem]
    }

    /// The paths that a file imports, without the well-known types that are built in.
    static func imports(of text: [UInt8]) -> [String] { [] }

    /// - Parameter files: by the paths that `import` uses; `main` is one of them.
    static func compile(main: String, files: [String: [UInt8]]) throws(Failure) -> ProtobufSchema {
        throw Failure(problems: [])
    }
}
