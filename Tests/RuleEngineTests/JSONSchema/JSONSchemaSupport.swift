import Buffers
import RuleEngine

extension JSONSchemaValidator {
    /// - Parameter draft: such as `draft-07`; it becomes the `$schema` of an object that has a keyword.
    static func compiled(
        _ text: String, draft: String? = nil, beside others: [String: String] = [:]
    ) throws(Problem) -> JSONSchemaValidator {
        let main = draft.map { #"{"$schema": "http://json-schema.org/\#($0)/schema#","# + text.dropFirst() } ?? text
        let files = others.merging(["main.json": main]) { $1 }
        return try JSONSchemaValidator(main: "main.json", files: files.mapValues { Array($0.utf8) })
    }

    /// The fault of a JSON text; nil if it is valid.
    func verdict(on text: String, clock: ProcessorClock = .manual(step: 0)) -> String? {
        let context = EvaluationContext(node: "test", processorClock: clock)
        return Array(text.utf8).withUnsafeBytes { context.fault(of: $0, codec: nil, validator: self)?.description }
    }
}
