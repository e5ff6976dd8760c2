import ConfigSchema
package import JSONTree
import Sinks

/// A place in the definition of a rule, action, connector or source, with what its fields declare about showing it.
/// The items of a list have the list's place.
package struct DefinitionKey: Sendable {
    /// What a viewer gets of a value.
    package enum Visibility: Sendable {
        case nothing
        /// A URL's scheme, host and port.
        case origin
        /// The names of a free mapping.
        case names
        /// Each item or member is judged on its own.
        case parts
        case all
    }

    /// The names of the keys that decide who receives an object's secrets.
    package static let destinationNames = RuleFileSchema.definitionShapes.values.reduce(into: Set<String>()) {
        $0.formUnion(destinationNames(in: $1))
    }

    /// As it is written; empty at the root.
    package let name: String
    /// Whether it lies in a free mapping, so that the user has chosen its name.
    private let isFree: Bool
    /// Several if variants share the key; none if it is not declared.
    private let fields: [any ConfigField]

    /// The root of an object's definition.
    package init(_ kind: RuleObjectDocument.Kind, type: String) {
        let shape = RuleFileSchema.definitionShapes[.init(kind: kind, type: kind.typeName(type) ?? "")]
        self.init(name: "", isFree: false, fields: shape.map { [Field(describing: "", $0, doc: "")] } ?? [])
    }

    private init(name: String, isFree: Bool, fields: [any ConfigField]) {
        self.name = name
        self.isFree = isFree
        self.fields = fields
    }

    package func member(_ name: String) -> DefinitionKey {
        let declared = mappings.flatMap(\.fields).filter { $0.name == name || $0.aliases.contains(name) }
        return DefinitionKey(name: name, isFree: hasFreeMembers, fields: declared)
    }

    /// Whether the user chooses the names below it.
    package var hasFreeMembers: Bool { isFree || TemplateMask.freeMappings.contains(name) }

    package var isSecret: Bool {
        fields.contains { $0.isSecret } || TemplateMask.suggestsSecret(key: name, isFree: isFree)
    }

    /// The value as administrators get it: without the secrets that are written in it.
    package func masked(_ value: JSONValue) -> JSONValue {
        switch value {
        case .null, .boolean: value
        case .string(let text): .string(masked(text: text))
        case _ where isSecret: .string(TemplateMask.stars)
        case .object(let members):
            .object(Dictionary(uniqueKeysWithValues: members.map { ($0, member($0).masked($1)) }))
        case .array(let items): .array(items.map(masked))
        case .integer, .number: value
        }
    }

    /// Whether the mask in a text stands for a secret. Elsewhere, such as in SQL, asterisks are ordinary text.
    package func hasMask(in text: String) -> Bool {
        let probe = text.replacing(TemplateMask.stars, with: "x")
        guard probe != text else { return false }
        return isSecret || isAddress || CredentialName.isOne(name) || masked(text: probe) != probe
    }

    package func visibility(of value: JSONValue) -> Visibility {
        if value == .null || value.boolean != nil { return .all }
        if isSecret || has(.hidden) { return .nothing }
        if TemplateMask.freeMappings.contains(name) { return .names }
        if has(.plain) { return .all }
        switch value {
        case .object: return mappings.isEmpty ? .nothing : .parts
        case .array: return mappings.isEmpty && !takesNoText ? .nothing : .parts
        case .string where has(.url): return .origin
        default: return takesNoText || has(.reference) ? .all : .nothing
        }
    }

    private func masked(text: String) -> String {
        if isSecret { return TemplateMask.masked(secret: text, inTemplate: isFree) }
        return TemplateMask.masked(text, key: has(.url) || has(.destination) ? "url" : name, isFree: isFree)
    }

    private func has(_ trait: FieldTraits) -> Bool { fields.contains { $0.traits.contains(trait) } }

    private var isAddress: Bool { has(.url) || has(.destination) || TemplateMask.urlKeys.contains(name) }

    private var mappings: [FieldSet] { fields.flatMap { $0.shape.mappings } }

    /// Whether its single values are numbers, booleans or choices.
    private var takesNoText: Bool {
        let kinds = fields.flatMap { $0.shape.alternatives }.compactMap { shape -> Bool? in
            switch shape {
            case .boolean, .integer, .number, .words: true
            case .object: nil
            case .any, .scalar, .map, .list, .anyOf: false
            }
        }
        return !kinds.isEmpty && !kinds.contains(false)
    }

    private static func destinationNames(in shape: ValueShape) -> [String] {
        shape.mappings.flatMap(\.fields).flatMap { field in
            (field.traits.contains(.destination) ? [field.name] + field.aliases : [])
                + destinationNames(in: field.shape)
        }
    }
}

extension RuleObjectDocument {
    package var rootKey: DefinitionKey { DefinitionKey(kind, type: type) }

    /// The definition without its secrets.
    package var maskedValue: JSONValue { rootKey.masked(value) }
}
