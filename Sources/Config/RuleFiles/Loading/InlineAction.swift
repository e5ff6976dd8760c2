import ConfigSchema
import Sinks

/// An action that is defined in its rule, with the keys of the action, of its connector and of their `parameters` side by side.
struct InlineAction {
    /// The position of a key in the named form.
    enum Place: CaseIterable {
        case action, parameters, connector, connectorParameters

        var isOfConnector: Bool { self == .connector || self == .connectorParameters }

        func fields(of type: any SinkType) -> FieldSet? {
            guard let connector = type.connectorFields else { return self == .action ? type.actionFields : nil }
            return switch self {
            case .action: type.actionFields
            case .parameters: type.actionFields.field(named: "parameters")?.nested
            case .connector: connector
            case .connectorParameters: connector.field(named: "parameters")?.nested
            }
        }

        /// The first of the places that has the key. One where it has no effect comes last.
        static func of(_ key: String, among places: [Place], _ type: any SinkType) -> Place? {
            let found = places.compactMap { place in place.fields(of: type)?.field(named: key).map { (place, $0) } }
            return (found.first { $1.noEffect == nil } ?? found.first)?.0
        }
    }

    private(set) var action: YAMLNode
    /// Nil if the type has none, or if the action names one.
    private(set) var connector: YAMLNode?

    /// The keys that it takes besides those of the action itself.
    static func furtherFields(of type: any SinkType) -> [any ConfigField] {
        Place.allCases.dropFirst().flatMap { place in
            (place.fields(of: type)?.fields ?? []).filter { Place.of($0.name, among: Place.allCases, type) == place }
        }
    }

    /// Nil after a report.
    init?(_ value: YAMLNode, of type: any SinkType, _ context: inout ReadContext) {
        action = value
        guard let connectorFields = type.connectorFields, Place.parameters.fields(of: type) != nil else { return }
        let takesURL = connectorFields.field(named: "url") != nil
        let isURL = takesURL && value.kind == .scalar && !value.isNull
        guard let entries = (isURL ? value.made(.mapping([])).adding("url", value) : value).entries else {
            context.reportWrongType(value, takesURL ? "a URL or a mapping" : "a mapping")
            return nil
        }
        let namesConnector = value[DeliveryFields.connector.name] != nil
        let sorted = Self.sort(entries, into: Place.allCases.filter { !namesConnector || !$0.isOfConnector }, type)
        func mapping(_ entries: [YAMLEntry]?) -> YAMLNode { value.made(.mapping(entries ?? []), style: .block) }
        var connector = mapping(sorted[.connector])
        var parameters = sorted[.parameters] ?? []
        Self.splitURL(&connector, &parameters)
        if Place.connectorParameters.fields(of: type) != nil {
            connector = connector.adding("parameters", mapping(sorted[.connectorParameters]))
        }
        self.connector = namesConnector ? nil : connector
        action = (isURL ? value.made(.mapping([])) : value)
        action.content = .mapping(sorted[.action] ?? [])
        action = action.adding("parameters", mapping(parameters))
    }

    /// An unknown key stays where it is written, and is reported there.
    private static func sort(_ entries: [YAMLEntry], into places: [Place], _ type: any SinkType) -> [Place: [YAMLEntry]]
    {
        let groups = places.filter { $0 == .parameters || $0 == .connectorParameters }
        var sorted: [Place: [YAMLEntry]] = [:]
        for entry in entries {
            guard entry.name == "parameters", let listed = entry.value.entries else {
                sorted[Place.of(entry.name, among: places, type) ?? .action, default: []].append(entry)
                continue
            }
            for entry in listed {
                sorted[Place.of(entry.name, among: groups, type) ?? .parameters, default: []].append(entry)
            }
        }
        return sorted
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
