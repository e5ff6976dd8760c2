import ConfigSchema
import Sinks

/// An action that is defined in its rule, with the keys of the action, of its parameters and of its connector side by side.
struct InlineAction {
    private(set) var action: YAMLNode
    /// Nil if the type has none, or if the action names one.
    private(set) var connector: YAMLNode?

    /// The keys that stand for an action's `parameters`.
    static func parameterFields(of type: any SinkType) -> FieldSet? {
        type.connectorFields == nil ? nil : type.actionFields.field(named: "parameters")?.nested
    }

    /// Nil after a report.
    init?(_ value: YAMLNode, of type: any SinkType, _ context: inout ReadContext) {
        action = value
        guard let connectorFields = type.connectorFields, let parameterFields = Self.parameterFields(of: type) else {
            return
        }
        let takesURL = connectorFields.field(named: "url") != nil
        let isURL = takesURL && value.kind == .scalar && !value.isNull
        guard let entries = (isURL ? value.made(.mapping([])).adding("url", value) : value).entries else {
            context.reportWrongType(value, takesURL ? "a URL or a mapping" : "a mapping")
            return nil
        }
        let namesConnector = value[DeliveryFields.connector.name] != nil
        var (own, parameters, connection): ([YAMLEntry], [YAMLEntry], [YAMLEntry]) = ([], [], [])
        for entry in entries {
            if entry.name == "parameters", let listed = entry.value.entries {
                parameters += listed
            } else if type.actionFields.field(named: entry.name) != nil {
                own.append(entry)
            } else if parameterFields.field(named: entry.name) != nil {
                parameters.append(entry)
            } else if !namesConnector, connectorFields.field(named: entry.name) != nil {
                connection.append(entry)
            } else {
                own.append(entry)
            }
        }
        var connector = value.made(.mapping(connection), style: .block)
        Self.splitURL(&connector, &parameters)
        self.connector = namesConnector ? nil : connector
        action = (isURL ? value.made(.mapping([])) : value)
        action.content = .mapping(own)
        action = action.adding("parameters", value.made(.mapping(parameters), style: .block))
    }

    /// The connector keeps the origin, the rest of the URL is the action's path.
    private static func splitURL(_ connector: inout YAMLNode, _ parameters: inout [YAMLEntry]) {
        guard let entries = connector.entries, let index = entries.firstIndex(where: { $0.name == "url" }),
            let text = entries[index].value.text, !parameters.contains(where: { $0.name == "path" }),
            let slashes = text.firstRange(of: "://")?.upperBound,
            let slash = text[slashes...].firstIndex(where: { $0 == "/" || $0 == "?" })
        else { return }
        var changed = entries
        changed[index].value = part(text[..<slash], of: entries[index].value)
        connector.content = .mapping(changed)
        let path = part(text[slash...], of: entries[index].value)
        parameters.append(YAMLEntry(key: entries[index].key.made(.scalar("path")), value: path))
    }

    /// A part of a scalar, which still knows the bytes that references have brought into it.
    private static func part(_ text: Substring, of node: YAMLNode) -> YAMLNode {
        let start = text.base[..<text.startIndex].utf8.count
        var part = node
        part.content = .scalar(String(text))
        part.replacements = node.replacements.compactMap { replacement in
            let kept = replacement.value.clamped(to: start..<start + text.utf8.count)
            var replacement = replacement
            replacement.value = kept.lowerBound - start..<kept.upperBound - start
            return kept.isEmpty ? nil : replacement
        }
        return part
    }
}
