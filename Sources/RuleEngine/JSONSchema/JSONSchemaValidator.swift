import Buffers

/// A compiled JSON Schema of draft 7 or 2020-12. Immutable, and shared by all shards.
package final class JSONSchemaValidator: Sendable {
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

    /// The relative paths of the other files that a schema's `$ref`s name.
    package static func referencedFiles(in text: [UInt8]) -> [String] { [] }

    /// - Parameter files: JSON texts by their paths relative to the folder of `main`, which is one of them.
    package init(main: String, files: [String: [UInt8]]) throws(Problem) {}

    package var type: PayloadType { .any }

    /// - Throws: ``EvaluationError/decodePayload(_:)`` with the failing path.
    func validate(_ value: Value, in arena: Arena, regex: RegexWorkspace) throws(EvaluationError) {}

    /// - Throws: also what ``JSON/decode(_:in:)`` throws.
    func validate(text: Bytes, in arena: Arena, regex: RegexWorkspace) throws(EvaluationError) {}
}
