/// Checks that the messages of some topics must pass: an entry of EMQX's `schema_validation.validations`.
package final class PayloadValidation: Sendable {
    package enum Strategy: String, Sendable, CaseIterable {
        case allPass = "all_pass"
        case anyPass = "any_pass"
    }

    package enum Check: Sendable {
        /// It passes if the statement selects a row.
        case sql(CompiledRule)
        case json(JSONSchemaValidator)
        case protobuf(ProtobufCodec)
    }

    package let name: String
    /// Valid topic filters.
    package let topics: [String]
    package let strategy: Strategy
    /// EMQX's `drop` is `reject`, and its `ignore` is `pass`.
    package let onInvalid: PayloadDeclaration.InvalidAction
    /// At least one.
    package let checks: [Check]
    /// Changes with the validation and with its schemas.
    package let contentHash: String

    package init(
        name: String, topics: [String], strategy: Strategy, onInvalid: PayloadDeclaration.InvalidAction,
        checks: [Check], contentHash: String = ""
    ) {
        self.name = name
        self.topics = topics
        self.strategy = strategy
        self.onInvalid = onInvalid
        self.checks = checks
        self.contentHash = contentHash
    }
}
