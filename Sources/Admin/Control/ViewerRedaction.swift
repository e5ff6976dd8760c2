import JSONTree
import RuleFiles
import Sinks

/// Removes credentials from what an operation answers to a viewer. ``ControlPlane`` applies it to every response and error,
/// also those of other nodes, unless the operation opts out.
///
/// Any part of a URL but its origin may be a credential, and so may any header value or body. Of a definition, only what
/// its fields declare as safe is shown: see `FieldTraits`.
enum ViewerRedaction {
    private static let mask = JSONValue.string(RuleSecrets.mask)
    private static let urlKeys: Set<String> = ["url", "endpoint", "proxy", "token_url"]
    /// Topics and client ids, which may look like URLs.
    private static let nameKeys: Set<String> = ["from", "topic", "topics", "trigger", "subject"]

    static func redacted<Response: ControlMessage>(response: Response) throws(ControlError) -> Response {
        guard let json = JSONValue(try ControlJSON.encode(response)) else {
            throw ControlError(.rejected, "the result is nested too deeply")
        }
        let shown = redacted(json, key: "")
        return shown == json ? response : try ControlJSON.decode(Response.self, from: shown.encoded())
    }

    static func redacted(error: ControlError) -> ControlError {
        ControlError(
            error.kind, redacted(text: error.message), details: error.details.mapValues { redacted($0, key: "") })
    }

    /// The scheme, host and port; a mask if the URL does not begin with them.
    static func origin(of url: String) -> String {
        let pattern = #/(\w+://)(?:[^/?#]*@)?((?:[\w.-]+|\[[\w:.%]+\])(?::\d+)?)(?:[/?#]|$)/#
        return url.prefixMatch(of: pattern).map { String($0.1) + String($0.2) } ?? RuleSecrets.mask
    }

    private static func redacted(_ value: JSONValue, key: String) -> JSONValue {
        // Cluster-wide settings have dotted keys.
        let path = key.split(separator: ".").map(String.init)
        if path.contains(where: TemplateMask.freeMappings.contains) { return names(value) }
        switch value {
        case .string where nameKeys.contains(key): return value
        case .string(let text) where key == "sql":
            // A URL ends with its literal.
            return .string(
                text.split(separator: "'", omittingEmptySubsequences: false).map { redacted(text: String($0)) }.joined(
                    separator: "'"))
        case .string(let text):
            return .string(urlKeys.contains(path.last ?? "") ? origin(of: text) : redacted(text: text))
        case .array(let items): return .array(items.map { redacted($0, key: key) })
        case .object(var members):
            for (name, member) in members {
                members[name] = name == "definition" ? definition(member, of: value) : redacted(member, key: name)
            }
            // The configuration comes in two forms.
            if members["yaml"] != nil, let shown = members["value"], shown != value["value"] {
                members["yaml"] = .string(shown.members == nil ? shown.text + "\n" : shown.yaml)
            }
            return .object(members)
        case .null, .boolean, .integer, .number: return value
        }
    }

    /// - Parameter record: an ``ObjectRecord``. Without a known kind and type, nothing is shown.
    private static func definition(_ value: JSONValue, of record: JSONValue) -> JSONValue {
        guard let kind = record["kind"]?.string.flatMap(RuleObjectDocument.Kind.init) else { return names(value) }
        return definition(value, at: DefinitionKey(kind, type: record["type"]?.string ?? ""))
    }

    private static func definition(_ value: JSONValue, at key: DefinitionKey) -> JSONValue {
        switch key.visibility(of: value) {
        case .nothing: return mask
        case .origin: return .string(origin(of: value.string ?? ""))
        case .names: return names(value)
        case .all: return redacted(value, key: key.name)
        case .parts:
            guard var members = value.members else {
                return .array((value.items ?? []).map { definition($0, at: key) })
            }
            for (name, member) in members { members[name] = definition(member, at: key.member(name)) }
            return .object(members)
        }
    }

    private static func names(_ value: JSONValue) -> JSONValue {
        guard let members = value.members else { return value == .null ? value : mask }
        return .object(members.mapValues { _ in mask })
    }

    /// Cuts URLs to their origins. A diagnostic may quote any value of a file, so it ends after its position and code.
    private static func redacted(text: String) -> String {
        var text = text
        if text.utf8.firstRange(of: ": error ".utf8) != nil,
            let code = text.firstMatch(of: #/:\d+: error [A-Z]+\d+/#)
        {
            text = String(text[..<code.range.upperBound])
        }
        guard text.utf8.firstRange(of: "://".utf8) != nil else { return text }
        return text.replacing(#/(\w{1,16}://[^\s"]*[^\s"'`),;])/#) { origin(of: String($0.1)) }
    }
}
