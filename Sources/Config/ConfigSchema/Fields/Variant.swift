/// One kind of entry in a list whose entries have different keys, such as the authenticators.
package struct Variant<Settings>: Sendable {
    /// The values that select it, as the reference shows them.
    package let title: String
    package let fields: FieldSet
    private let declare: @Sendable (KeySection) -> Settings?

    /// - Parameter declare: returns nil for a disabled entry.
    package init(_ title: String, _ declare: @escaping @Sendable (KeySection) -> Settings?) {
        self.title = title
        self.declare = declare
        fields = KeySection.fields(title, of: declare)
    }

    package func read(_ entry: VariantValues) -> Settings? { declare(KeySection(entry.values)) }

    /// The type of an entry, whose keys are those of the variant that `select` returns.
    package static func type(
        _ expectation: String, among variants: [Variant], _ select: @escaping @Sendable (YAMLNode) -> Variant
    ) -> FieldType<VariantValues> {
        FieldType(expectation) { node, context in
            select(node).fields.read(node, &context).map { VariantValues(values: $0) }
        }.shaped(.anyOf(variants.map(\.shape)))
    }

    /// The variant's keys, of which the selecting ones take only the values in its title.
    private var shape: ValueShape {
        let selectors = title.split(separator: ", ").map(String.init)
        let narrowed = fields.fields.compactMap { field -> (any ConfigField)? in
            guard case .words(let words) = field.shape, let word = words.first(where: selectors.contains) else {
                return nil
            }
            return Field(describing: field.name, .words([word]), doc: field.doc)
        }
        return .object(named: title, narrowed + fields.fields)
    }
}

/// An entry that a ``Variant``'s fields have validated.
package struct VariantValues: Sendable {
    package let values: ConfigValues
}
