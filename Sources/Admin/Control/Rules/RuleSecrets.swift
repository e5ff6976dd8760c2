import JSONTree
import RuleFiles
import Sinks

/// Puts the secrets of a rule, action or connector back when a caller returns their masks.
enum RuleSecrets {
    static let mask = TemplateMask.stars

    /// The document's definition, with the secrets of `previous` in place of their masks.
    /// - Throws: if a value is masked that `previous` does not have for the same destination.
    static func restored(_ document: RuleObjectDocument, from previous: RuleObjectDocument?) throws(ControlError)
        -> JSONValue
    {
        try restored(
            document.value, previous?.value, previous?.maskedValue, at: document.rootKey, path: "", of: document)
    }

    /// One of a rule's actions, with the secrets that ``restored(_:from:)`` gives it. The others' masks need not be valid.
    static func restoredAction(at index: Int, of rule: RuleObjectDocument, from previous: RuleObjectDocument?)
        throws(ControlError) -> JSONValue
    {
        let key = rule.rootKey.member("actions")
        let stored = previous?.actionItems ?? []
        let shown = stored.map(key.masked)
        let source = sources(of: rule.actionItems, among: shown)[index]
        return try restored(
            rule.actionItems[index], source.map { stored[$0] }, source.map { shown[$0] }, at: key,
            path: "actions[\(index)]", of: rule)
    }

    /// A connector's secrets must be entered again when its server changes, but those of its actions need not. So the
    /// secrets that a receiver gets go to the connector.
    /// - Throws: if one cannot.
    static func moveToConnector(_ named: inout NamedAction) throws(ControlError) {
        guard var connector = named.connector, var parameters = named.action.value["parameters"] else { return }
        let key = named.action.rootKey.member("parameters")
        if let headers = parameters["headers"]?.members {
            let shown = key.masked(parameters)["headers"]
            let secret = headers.filter { shown?[$0.key] != $0.value }
            if !secret.isEmpty { connector.value["headers"] = .object(secret) }
            parameters["headers"] =
                secret.count == headers.count ? nil : .object(headers.filter { secret[$0.key] == nil })
        }
        guard key.masked(parameters) == parameters else {
            throw ControlError(
                .rejected,
                "its URL or body holds a secret, which cannot be copied\nNext: create a new action and enter the secret there"
            )
        }
        named.action.value["parameters"] = parameters
        named.connector = connector
    }

    private static func restored(
        _ value: JSONValue, _ previous: JSONValue?, _ shown: JSONValue?, at key: DefinitionKey, path: String,
        of document: RuleObjectDocument
    ) throws(ControlError) -> JSONValue {
        if shown == value, let previous { return previous }
        switch value {
        case .object(var members):
            let isSame = key.hasFreeMembers || origins(value) == origins(shown)
            for (name, member) in members {
                members[name] = try restored(
                    member, isSame ? previous?[name] : nil, shown?[name], at: key.member(name),
                    path: path.isEmpty ? name : "\(path).\(name)", of: document)
            }
            return .object(members)
        case .array(var items):
            let sources = sources(of: items, among: shown?.items ?? [])
            for index in items.indices {
                func item(_ list: JSONValue?) -> JSONValue? { sources[index].flatMap { list?.items?[$0] } }
                items[index] = try restored(
                    items[index], item(previous), item(shown), at: key, path: "\(path)[\(index)]", of: document)
            }
            return .array(items)
        case .string(let text) where key.hasMask(in: text):
            let keys = path.split { ".[]".contains($0) }.map(String.init)
            throw ControlError(
                .rejected,
                "\(path) has \(mask) in place of a secret that is not stored there, was stored for another destination, "
                    + "or could be one of several\nNext: send the secret itself",
                problems: [FieldProblem("MASKED_SECRET", "enter the secret again", in: document, at: keys)])
        default: return value
        }
    }

    /// The servers that a mapping names. An inline action may have some of them in its `parameters`.
    private static func origins(_ mapping: JSONValue?) -> [String: JSONValue] {
        var found: [String: JSONValue] = [:]
        for (name, value) in mapping?.members ?? [:] where DefinitionKey.destinationNames.contains(name) {
            guard value != .null, value.members == nil else { continue }
            found[name] = origin(value.string).map(JSONValue.string) ?? value
        }
        if let parameters = mapping?["parameters"], case let nested = origins(parameters), !nested.isEmpty {
            found["parameters"] = .object(nested)
        }
        return found
    }

    /// For each item of an edited list, the index of the stored item that it stems from, where that is certain.
    private static func sources(of items: [JSONValue], among shown: [JSONValue]) -> [Int: Int] {
        let identities: [(key: (JSONValue) -> [String], pairsInOrder: Bool)] = [
            ({ [$0.text] }, true), (destinations, true), ({ destinations($0).compactMap(origin) }, false),
        ]
        var sources: [Int: Int] = [:]
        for (key, pairsInOrder) in identities {
            let taken = Set(sources.values)
            let stored = Dictionary(grouping: shown.indices.filter { !taken.contains($0) }) { key(shown[$0]) }
            for (identity, edited) in Dictionary(
                grouping: items.indices.filter { sources[$0] == nil }, by: { key(items[$0]) })
            {
                let candidates = stored[identity] ?? []
                guard candidates.count == 1 || pairsInOrder && candidates.count == edited.count else { continue }
                for (place, index) in edited.enumerated() { sources[index] = candidates[place % candidates.count] }
            }
        }
        return sources
    }

    private static func destinations(_ value: JSONValue) -> [String] {
        (value.members ?? [:]).sorted { $0.key < $1.key }.flatMap { key, member -> [String] in
            guard let text = member.string else {
                return TemplateMask.freeMappings.contains(key) ? [] : destinations(member)
            }
            return DefinitionKey.destinationNames.contains(key) ? [text] : []
        }
    }

    /// A URL's scheme, host and port; any other text as it is.
    private static func origin(_ text: String?) -> String? {
        guard let parts = text?.prefixMatch(of: #/(\w+://)(?:[^/?#]*@)?([^/?#]*)/#) else { return text }
        return (parts.1 + parts.2).lowercased()
    }
}
