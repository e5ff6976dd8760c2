import ConfigSchema
import RuleEngine

extension JSONTemplateNode {
    init(_ node: YAMLNode) {
        switch node.content {
        case .sequence(let items): self = .array(items.map { JSONTemplateNode($0) })
        case .mapping(let entries): self = .object(entries.map { ($0.name, JSONTemplateNode($0.value)) })
        case .scalar(let text):
            switch node.scalar {
            case .null, nil: self = .literal(.null)
            case .bool(let value): self = .literal(.boolean(value))
            case .int(let value): self = .literal(.integer(Int(value)))
            case .bigInteger(let digits): self = .literal(StoredValue(integer: digits))
            case .float(let value) where value.isFinite: self = .literal(.float(value.bitPattern))
            case .float, .string: self = .template(text)
            }
        }
    }
}
