package import ConfigSchema
package import RuleEngine

extension StoredValue {
    /// The value of a table's cell or of a test's column. An object's members are sorted, and `.nan` and `.inf` stay text.
    /// - Parameter isWord: whether a text becomes an atom.
    package init(yaml node: YAMLNode, isWord: Bool = false) {
        switch node.content {
        case .sequence(let items): self = .array(items.map { StoredValue(yaml: $0) })
        case .mapping(let entries):
            self.init(members: Dictionary(entries.map { ($0.name, StoredValue(yaml: $0.value)) }) { $1 })
        case .scalar(let text):
            switch node.scalar {
            case .null: self = .null
            case .bool(let value): self = .boolean(value)
            case .int(let value): self = .integer(Int(value))
            case .bigInteger(let digits): self.init(integer: digits)
            case .float(let value) where value.isFinite: self = .float(value.bitPattern)
            default: self = isWord ? .atom(Array(text.utf8)) : .string(Array(text.utf8))
            }
        }
    }
}
