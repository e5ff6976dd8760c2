import Access
import AccessBackends
import ConfigSchema
package import JSONTree

/// The types of authenticators and authorization sources, from which the dashboard generates their forms.
package enum ChainForms {
    /// A list for each ``ChainKind``. A type has its `id`, and `fields` as ``RuleForms/all`` describes them.
    package static let all: [String: JSONValue] = [
        ChainKind.authentication.rawValue: forms(AccessCatalogue.full.authenticators),
        ChainKind.authorization.rawValue: forms(AccessCatalogue.full.sources),
    ]

    /// The keys that follow from the id or have their own switch, and those that only the configuration may have.
    private static let omitted: Set = ["mechanism", "backend", "type", "enable", "bootstrap_file", "bootstrap_type"]

    private static func forms(_ types: EntryTypes<some EntrySettings>) -> JSONValue {
        .array(zip(types.ids, types.variants).map { form($0, $1.fields) })
    }

    private static func form(_ id: String, _ keys: FieldSet) -> JSONValue {
        ["id": .string(id), "fields": RuleForms.described(keys.fields.filter { !omitted.contains($0.name) })]
    }
}
