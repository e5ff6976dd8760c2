import EMQXSyntax

/// A converted connector, action, source or rule.
struct RuleObject {
    enum Kind: String { case connectors, actions, sources, rules }

    /// An entry of a rule's `actions` or of an action's `fallback_actions`.
    enum Target {
        /// `type:name`.
        case action(String)
        case inline(Setting)
    }

    let kind: Kind
    /// Empty for a rule.
    let type: String
    let name: String
    let draft: Draft
    var value = Setting.map()
    var targets: [Target] = []
    /// Whether it had targets in EMQX.
    var hadTargets = false

    /// As `LoadedRules.broken` names it.
    var id: String {
        switch kind {
        case .connectors: "connector:\(type):\(name)"
        case .actions: "\(type):\(name)"
        case .sources: "source:\(type):\(name)"
        case .rules: "rule:\(name)"
        }
    }

    var connectorID: String? {
        kind == .actions || kind == .sources ? "connector:\(type):\(value["connector"]?.text ?? "")" : nil
    }
    var sourceIDs: [String] { value["sql"]?.text.matches(of: /\$bridges\/([\w:-]+)/).map { "source:\($0.1)" } ?? [] }
    var actionIDs: [String] { targets.compactMap { if case .action(let id) = $0 { id } else { nil } } }

    /// The object below its roots in a rule file.
    var document: Setting {
        var value = value
        let items = targets.map { target in
            switch target {
            case .action(let id): Setting.text(id)
            case .inline(let action): action
            }
        }
        if !items.isEmpty { value[kind == .rules ? "actions" : "dead_letter"] = .list(items) }
        return .nested([kind.rawValue] + (kind == .rules ? [] : [type]) + [name], value)
    }
}
