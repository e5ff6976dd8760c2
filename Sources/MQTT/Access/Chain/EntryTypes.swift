package import ConfigSchema
import JSONTree

/// The types that the entries of one chain may have. It reads such entries.
package struct EntryTypes<Settings: EntrySettings>: Sendable {
    /// Of the ``variants``, in their order.
    package let ids: [String]
    package let variants: [Variant<Settings.Options>]
    let fieldType: FieldType<VariantValues>
    /// The names of the keys that hold secrets.
    let secrets: Set<String>
    /// The names of the keys that decide who receives the secrets.
    let destinations: Set<String>
    private let index: @Sendable (YAMLNode) -> Int

    /// - Parameter index: finds the variant of an entry.
    init(
        _ expectation: String, ids: [String], variants: [Variant<Settings.Options>],
        index: @escaping @Sendable (YAMLNode) -> Int
    ) {
        func names(where isIncluded: (any ConfigField) -> Bool) -> Set<String> {
            Set(variants.flatMap(\.fields.fields).filter(isIncluded).flatMap { [$0.name] + $0.aliases })
        }
        self.ids = ids
        self.variants = variants
        self.index = index
        fieldType = Variant.type(expectation, among: variants) { variants[index($0)] }
        secrets = names { $0.isSecret }
        destinations = names { $0.traits.contains(.destination) }
    }

    /// Nil for a disabled entry.
    func settings(_ entry: VariantValues) -> Settings? {
        let node = entry.values.node
        let variant = variants[index(node)]
        return variant.read(entry).map {
            Settings(
                $0, shown: JSONValue(showing: node, secrets: secrets),
                effective: JSONValue(effective: entry.values, of: variant.fields))
        }
    }

    /// Reads an entry of the API. It holds its secrets itself, and nothing in it is interpolated.
    /// - Returns: nil settings for a disabled entry.
    func read(_ definition: JSONValue) throws(AccessFailure) -> (id: String, settings: Settings?) {
        let node = try YAMLNode(definition: definition)
        var context = ReadContext()
        guard let entry = fieldType.read(node, &context) else { throw AccessFailure(context.problems) }
        return (ids[index(node)], settings(entry))
    }

    /// The errors that ``read(_:)`` finds, each with its place.
    func problems(in definition: JSONValue) throws(AccessFailure) -> [ConfigProblem] {
        var context = ReadContext(path: ["definition"])
        _ = fieldType.read(try YAMLNode(definition: definition), &context)
        return context.problems.filter { $0.severity == .error }
    }
}
