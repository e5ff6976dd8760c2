/// The structure of a field's values, as far as an editor can check it. ``JSONSchema`` renders it.
package indirect enum ValueShape: Sendable {
    case any
    /// A text, number or boolean whose form only the field's reader checks, such as a duration.
    case scalar
    case boolean
    case integer(ClosedRange<Int>)
    case number(ClosedRange<Double>)
    /// One of these words, in any letter case.
    case words([String])
    /// A list, or a single element.
    case list(ValueShape)
    /// A mapping whose keys the user chooses.
    case map(ValueShape)
    case object(FieldSet)
    case anyOf([ValueShape])

    /// A mapping of these fields. Of two fields with the same name, the first counts.
    package static func object(named name: String, _ fields: [any ConfigField]) -> ValueShape {
        var names: Set<String> = []
        return .object(FieldSet(name, fields.filter { names.insert($0.name).inserted }))
    }

    /// What the value, or an item of its list, may be. None of them is a list or has alternatives.
    package var alternatives: [ValueShape] {
        switch self {
        case .list(let item): item.alternatives
        case .anyOf(let shapes): shapes.flatMap(\.alternatives)
        default: [self]
        }
    }

    /// Those of the ``alternatives`` that have declared keys.
    package var mappings: [FieldSet] { alternatives.compactMap { if case .object(let set) = $0 { set } else { nil } } }
}

extension Field where Value == YAMLNode? {
    /// Describes a key that other code reads, for the JSON Schema.
    package init(describing name: String, _ shape: ValueShape, aliases: [String] = [], doc: String) {
        self.init(name, FieldType<YAMLNode>.any.shaped(shape), aliases: aliases, doc: doc)
    }
}
