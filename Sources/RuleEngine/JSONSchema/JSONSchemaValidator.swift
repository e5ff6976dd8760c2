import Buffers

/// A compiled JSON Schema of draft 4, 6, 7, 2019-09 or 2020-12. Shared by all shards.
///
/// `@unchecked Sendable`: only the initializer writes to its arena.
package final class JSONSchemaValidator: @unchecked Sendable {
    /// Why a schema cannot be compiled.
    package struct Problem: Error, Sendable {
        /// A key of `files`.
        package var file: String
        /// The keys and array indexes that lead to the faulty keyword.
        package var pointer: [String]
        /// In bytes, for text that is not JSON.
        package var offset: Int?
        package var message: String
        package var hint: String?
    }

    /// The keywords that have no effect where they stand, as the drafts demand: `then` without `if`, for example.
    package let warnings: [Problem]
    /// The values of its `format` keywords, which are annotations and are not checked.
    package let formats: Set<String>

    private let root: JSONSchemaNode.Reference
    /// Holds the nodes, and the texts and values that they point to.
    private let storage = Arena()
    /// Owns what the nodes refer to without a count.
    private let patterns: [CompiledPattern]

    /// The paths of the other files that a schema's `$ref`s name, relative to the folder of that schema.
    package static func referencedFiles(in text: [UInt8]) -> [String] {
        let arena = Arena()
        return withExtendedLifetime(arena) {
            // The initializer reports what is wrong with a text that cannot be read.
            (try? JSONSchemaDocuments(["": text], in: arena))?.missingFiles ?? []
        }
    }

    /// - Parameter files: JSON texts by their paths relative to the folder of `main`, which is one of them.
    package init(main: String, files: [String: [UInt8]]) throws(Problem) {
        do {
            let documents = try JSONSchemaDocuments(files, in: storage)
            let compiler = JSONSchemaCompiler(documents, arena: storage)
            root = try compiler.compile(documents.root(ofFile: main))
            patterns = Array(compiler.patterns.values)
            warnings = compiler.warnings
            formats = compiler.formats
        } catch let problem as Problem {
            throw problem
        } catch {
            throw Problem(
                file: main, pointer: [], message: "the schema is too large",
                hint: "the limits are \(JSONSchemaNode.maxCount) subschemas and 64 MiB of memory")
        }
    }

    package var type: PayloadType { JSONSchemaTerm.node(root).payloadType(owner: self) }

    /// - Throws: ``EvaluationError/decodePayload(_:)`` with the failing path, also where the check takes too much work.
    func validate(_ value: Value, in arena: Arena, regex: RegexWorkspace) throws(EvaluationError) {
        var check = JSONSchemaCheck(arena, regex)
        if try check.passes(root, value) { return }
        var explanation = JSONSchemaExplanation(check)
        throw .decodePayload(explanation.fault(of: value, under: root))
    }

    /// - Throws: also what ``JSON/decode(_:in:)`` throws.
    func validate(text: Bytes, in arena: Arena, regex: RegexWorkspace) throws(EvaluationError) {
        try validate(try JSON.decode(text, in: arena), in: arena, regex: regex)
    }
}
