package import RuleEngine

/// What a rule set contains, by id. The node compares it with the active rules.
package struct RuleSetOutline {
    let rules: Set<String>
    /// Rules that the set lacks because their definitions have errors. They keep their state.
    let brokenRules: Set<String>
    let actions: Set<String>
    let resources: RuleResources

    package init(rules: Set<String>, brokenRules: Set<String>, actions: Set<String>, resources: RuleResources) {
        self.rules = rules
        self.brokenRules = brokenRules
        self.actions = actions
        self.resources = resources
    }
}
