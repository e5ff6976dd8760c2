extension FieldSet {
    /// The dotted keys that a running node can change.
    package var livePaths: [String] {
        fields.flatMap { field -> [String] in
            if field.isHotReloadable { return [field.name] }
            return field.nested?.livePaths.map { "\(field.name).\($0)" } ?? []
        }
    }
}

extension ConfigValues {
    /// These values, with those of another configuration for the keys that a running node can change.
    package func adoptingLiveKeys(of changed: ConfigValues) -> ConfigValues {
        var merged = self
        for field in fields {
            if field.isHotReloadable {
                merged.storage[field.name] = changed.storage[field.name]
                merged.nodes[field.name] = changed.nodes[field.name]
            } else if let group = storage[field.name] as? ConfigValues,
                let changedGroup = changed.storage[field.name] as? ConfigValues
            {
                merged.storage[field.name] = group.adoptingLiveKeys(of: changedGroup)
            }
        }
        return merged
    }
}
