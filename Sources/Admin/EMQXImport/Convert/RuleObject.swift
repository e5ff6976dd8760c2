import EMQXSyntax
import RuleFiles

/// A converted connector, action, source, rule, schema, validation or transformation.
struct RuleObject {
    /// An object may need those of the kinds before it.
    enum Kind: String, CaseIterable {
        case schemas, validations, transformations, connectors, actions, sources, rules

        /// Of validations and transformations: the key above their list.
        var listRoot: String { self == .validations ? "schema_validation" : "message_transformation" }
    }

    /// An entry of a rule's `actions` or of an action's `fallback_actions`.
    enum Target {
        /// `type:name`.
        case action(String)
        case inline(Setting)
    }

    let kind: Kind
    /// Empty except for a connector, an action and a source.
    let type: String
    let name: String
    let draft: Draft
    var value = Setting.map()
    var targets: [Target] = []
    /// Whether it had targets in EMQX.
    var hadTargets = false
    /// What the `file` of a schema holds.
    var schemaText: String?

    /// As `LoadedRules.broken` names it.
    var id: String {
        switch kind {
        case .schemas: ResourceKind.schema.id(name)
        case .validations: ResourceKind.validation.id(name)
        case .transformations: ResourceKind.transformation.id(name)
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

    /// The checks of a validation, or the decoder and the encoder of a transformation.
    var codecs: [Setting] {
        (value["checks"]?.items ?? []) + ["payload_decoder", "payload_encoder"].compactMap { value[$0] }
    }

    /// The schemas that its ``codecs`` and its SQL name.
    var schemaNames: [String] {
        let parts = kind == .rules ? [value] : codecs
        // Comments and strings are matched so that they are skipped.
        let call = /--[^\r\n]*|'[^']*'|"[^"]*"|schema_(?:decode|encode|check)\s*\(\s*'([^']*)'/
        return parts.flatMap { part in
            [part["schema"]?.text] + (part["sql"]?.text ?? "").matches(of: call).map { $0.1.map(String.init) }
        }.compactMap { $0 }
    }

    /// Adds the object below its roots in a rule file.
    /// - Parameter inliningSchema: whether a schema gets its text instead of its file, which is not written yet.
    func add(to document: inout Setting, inliningSchema: Bool) {
        var value = value
        if inliningSchema, let schemaText {
            value["file"] = nil
            value["source"] = .text(schemaText)
        }
        let items = targets.map { target in
            switch target {
            case .action(let id): Setting.text(id)
            case .inline(let action): action
            }
        }
        if !items.isEmpty { value[kind == .rules ? "actions" : "dead_letter"] = .list(items) }
        switch kind {
        case .schemas: document.merge(.nested(["schema_registry", "schemas", name], value))
        case .validations, .transformations:
            let earlier = document[kind.listRoot]?[kind.rawValue]?.items ?? []
            document.merge(.nested([kind.listRoot, kind.rawValue], .list(earlier + [value])))
        case .rules: document.merge(.nested([kind.rawValue, name], value))
        case .connectors, .actions, .sources: document.merge(.nested([kind.rawValue, type, name], value))
        }
    }
}
