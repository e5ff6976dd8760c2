import Buffers
import ConfigSchema
import JSONTree
import RuleFiles
import Sinks

/// Masks the secrets in a rule, action or connector, and puts them back when a caller returns the mask.
enum RuleSecrets {
    static let mask = TemplateMask.stars
    /// The keys that decide who receives an object's secrets.
    private static let destinationKeys = [
        "url", "webhook", "http", "token_url", "connector", "server", "bootstrap_hosts", "proxy",
    ]

    static func masked(_ value: JSONValue) -> JSONValue { masked(value, key: "", isFree: false) }

    /// - Throws: if a value is masked that `previous` does not have for the same destination.
    static func restored(_ value: JSONValue, from previous: JSONValue?) throws(ControlError) -> JSONValue {
        try restored(value, previous, previous.map(masked), path: "", isFree: false)
    }

    /// A connector's secrets must be entered again when its server changes, but those of its actions need not. So the
    /// secrets that a receiver gets go to the connector.
    /// - Throws: if one cannot.
    static func moveToConnector(_ named: inout NamedAction) throws(ControlError) {
        guard var connector = named.connector, var parameters = named.action.value["parameters"] else { return }
        if let headers = parameters["headers"]?.members {
            let shown = masked(parameters)["headers"]
            let secret = headers.filter { shown?[$0.key] != $0.value }
            if !secret.isEmpty { connector.value["headers"] = .object(secret) }
            parameters["headers"] =
                secret.count == headers.count ? nil : .object(headers.filter { secret[$0.key] == nil })
        }
        guard masked(parameters) == parameters else {
            throw ControlError(
                .rejected,
                "its URL or body holds a secret, which cannot be copied\nNext: create a new action and enter the secret there"
            )
        }
        named.action.value["parameters"] = parameters
        named.connector = connector
    }

    /// - Parameter isFree: whether the user has chosen the key.
    private static func masked(_ value: JSONValue, key: String, isFree: Bool) -> JSONValue {
        switch value {
        case .null, .boolean: return value
        case .string(let text): return .string(TemplateMask.masked(text, key: key, isFree: isFree))
        case _ where TemplateMask.isSecret(key: key, isFree: isFree): return .string(mask)
        case .object(let members):
            let isFree = isFree || TemplateMask.freeMappings.contains(key)
            return .object(Dictionary(uniqueKeysWithValues: members.map { ($0, masked($1, key: $0, isFree: isFree)) }))
        case .array(let items): return .array(items.map { masked($0, key: key, isFree: isFree) })
        case .integer, .number: return value
        }
    }

    /// - Parameter isFree: whether the value is a free mapping or lies in one.
    private static func restored(
        _ value: JSONValue, _ previous: JSONValue?, _ shown: JSONValue?, path: String, isFree: Bool
    ) throws(ControlError) -> JSONValue {
        if shown == value, let previous { return previous }
        switch value {
        case .object(var members):
            let isSame =
                isFree
                || destinationKeys.allSatisfy {
                    origin(value[$0]?.string) == origin(shown?[$0]?.string) && value[$0]?.items == shown?[$0]?.items
                }
            for (key, member) in members {
                members[key] = try restored(
                    member, isSame ? previous?[key] : nil, shown?[key], path: path.isEmpty ? key : "\(path).\(key)",
                    isFree: isFree || TemplateMask.freeMappings.contains(key))
            }
            return .object(members)
        case .array(var items):
            let sources = sources(of: items, among: shown?.items ?? [])
            for index in items.indices {
                func item(_ list: JSONValue?) -> JSONValue? { sources[index].flatMap { list?.items?[$0] } }
                items[index] = try restored(
                    items[index], item(previous), item(shown), path: "\(path)[\(index)]", isFree: isFree)
            }
            return .array(items)
        case .string(let text) where text.hasSubstring(mask):
            let key = path.split(separator: ".").last.map(String.init) ?? ""
            guard standsForSecret(text, key: key, isFree: isFree) else { return value }
            throw ControlError(
                .rejected,
                "\(path) has \(mask) in place of a secret that is not stored there, was stored for another destination, "
                    + "or could be one of several\nNext: send the secret itself")
        default: return value
        }
    }

    /// Elsewhere, such as in SQL, asterisks are ordinary text.
    private static func standsForSecret(_ text: String, key: String, isFree: Bool) -> Bool {
        let probe = text.replacing(mask, with: "x")
        return TemplateMask.urlKeys.contains(key) || TemplateMask.secretKeys.contains(key) || CredentialName.isOne(key)
            || TemplateMask.masked(probe, key: key, isFree: isFree) != probe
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
            return destinationKeys.contains(key) ? [text] : []
        }
    }

    /// A URL's scheme, host and port; any other text as it is.
    private static func origin(_ text: String?) -> String? {
        guard let parts = text?.prefixMatch(of: #/(\w+://)(?:[^/?#]*@)?([^/?#]*)/#) else { return text }
        return (parts.1 + parts.2).lowercased()
    }
}
