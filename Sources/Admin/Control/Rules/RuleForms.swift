import ConfigSchema
package import JSONTree
import RuleFiles
import Sinks

/// The declared keys of rules, actions, connectors, sources and short forms, from which the dashboard generates its forms.
package enum RuleForms {
    /// By ``RuleFileSchema/forms``' names. A key has `name`, `doc` and `kind`: `text`, `boolean`, `number`, `choice` (with
    /// `choices`), `list`, `map`, `group` (with `fields`) or `any`; and where they apply `aliases`, `default`, `required`,
    /// `secret`, `main` (shown at once), `multiline`, `only` (the `key` and `values` of a choice that it depends on), and
    /// `prefix` (how a value must begin in an object of the API).
    package static let all = Dictionary(
        uniqueKeysWithValues: RuleFileSchema.forms.map { name, fields in
            (name, withPrefix(described(fields), of: outputPaths[name]))
        })

    /// By form, the key that names the file to write.
    private static let outputPaths = ["action:file": "path", "inline:file": "path", "connector:disk_log": "filepath"]

    /// The types of actions. `inline` is the key of a new inline action, and `testable` says whether its connector can be probed.
    package static let types = SinkRegistry.all.map { type -> JSONValue in
        var json: JSONValue = [
            "name": .string(type.name), "aliases": .array(type.aliases.map(JSONValue.string)),
            "title": .string(type.label.title), "summary": .string(type.label.summary),
            "offered": .boolean(type.label.isOffered), "testable": .boolean(type.probeParameters != nil),
        ]
        if type.hasInlineForm { json["inline"] = .string(type.label.inlineName ?? type.name) }
        return json
    }

    private static func withPrefix(_ keys: JSONValue, of path: String?) -> JSONValue {
        .array((keys.items ?? []).map { $0["name"]?.string == path ? $0.overlaid(by: ["prefix": "files/"]) : $0 })
    }

    static func described(_ fields: [any ConfigField]) -> JSONValue {
        var names: Set<String> = []
        return .array(fields.filter { $0.noEffect == nil && names.insert($0.name).inserted }.compactMap(described))
    }

    /// Nil for a group whose keys all have no effect.
    private static func described(_ field: any ConfigField) -> JSONValue? {
        var json = described(field.shape)
        guard json["fields"] != .array([]) else { return nil }
        json["name"] = .string(field.name)
        json["doc"] = .string(field.doc)
        if !field.aliases.isEmpty { json["aliases"] = .array(field.aliases.map(JSONValue.string)) }
        if let text = field.defaultText, !text.isEmpty { json["default"] = .string(text) }
        if field.isRequired { json["required"] = true }
        if field.isSecret { json["secret"] = true }
        if field.isRequired || field.isSecret || field.traits.contains(.prominent) || field.name == "parameters" {
            json["main"] = true
        }
        if field.traits.contains(.multiline) { json["multiline"] = true }
        if let condition = field.condition {
            json["only"] = ["key": .string(condition.key), "values": .array(condition.values.map(JSONValue.string))]
            json["only"]?["default"] = condition.defaultValue.map(JSONValue.string)
        }
        return json
    }

    private static func described(_ shape: ValueShape) -> JSONValue {
        switch shape {
        case .scalar: ["kind": "text"]
        case .boolean: ["kind": "boolean"]
        case .integer, .number: ["kind": "number"]
        case .words(let words): ["kind": "choice", "choices": .array(words.map(JSONValue.string))]
        case .list(.scalar), .list(.integer), .list(.words): ["kind": "list"]
        case .map: ["kind": "map"]
        case .object(let set): ["kind": "group", "fields": described(set.fields)]
        // The other forms of such a key are shorthands for its mapping.
        case .anyOf(let shapes): shapes.map(described).first { $0["kind"] == "group" } ?? ["kind": "any"]
        case .any, .list: ["kind": "any"]
        }
    }
}
