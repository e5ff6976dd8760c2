package import RuleEngine

/// The part of a rule's definition that a node needs to run and show it, apart from its actions and state.
package struct RuleSettings: Sendable {
    let id: String
    let compiled: CompiledRule
    let sql: String
    package var name = ""
    package var description = ""
    /// Where it is written: `rules/alert.yaml:3`.
    package var origin = ""
    /// The statement with its references to variables and files, if it holds their values.
    package var writtenSQL: String?
    package var isEnabled = true
    package var maximumHops = 0
    package var undefinedAs = JSON.UndefinedEncoding.text
    let payloadEncoding: PayloadEncoding
    package var consumes = false
    package var isTopicArchive = false
    /// Why the node cannot compile the rule. `compiled` then fails on every message of the rule's topics. [ADR-0065]
    package var loadFailure: String?

    package init(id: String, compiled: CompiledRule, sql: String, payloadEncoding: PayloadEncoding) {
        self.id = id
        self.compiled = compiled
        self.sql = sql
        self.payloadEncoding = payloadEncoding
    }
}
