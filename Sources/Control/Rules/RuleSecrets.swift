import ConfigSchema
import JSONTree

/// Masks the secrets in a rule, action or connector, and puts them back when a caller returns the mask.
enum RuleSecrets {
    static let mask = "******"
    private static let secretKeys: Set = ["password", "secret", "previous_secret", "client_secret", "bearer"]
    private static let urlKeys: Set = ["url", "path", "proxy", "token_url", "webhook", "http"]
    /// Mappings whose keys the user chooses.
    private static let freeMappings: Set = ["headers", "body"]

    static func masked(_ value: JSONValue) -> JSONValue { masked(value, key: "", isFree: false) }

    /// - Throws: if a value is masked that `previous` does not have.
    static func restored(_ value: JSONValue, from previous: JSONValue?) throws(ControlError) -> JSONValue {
        try restored(value, previous, previous.map(masked), path: "")
    }

    /// - Parameter isFree: whether the user has chosen the key.
    private static func masked(_ value: JSONValue, key: String, isFree: Bool) -> JSONValue {
        let isSecret = isFree ? CredentialName.isOne(key) : secretKeys.contains(key)
        switch value {
        case .null, .boolean: return value
        case _ where isSecret: return isReference(value.string ?? "", inTemplate: isFree) ? value : .string(mask)
        case .object(let members):
            let isFree = isFree || freeMappings.contains(key)
            return .object(Dictionary(uniqueKeysWithValues: members.map { ($0, masked($1, key: $0, isFree: isFree)) }))
        case .array(let items): return .array(items.map { masked($0, key: key, isFree: isFree) })
        case .integer, .number: return value
        case .string(let text) where key == "body": return .string(masked(body: text))
        case .string(let text):
            guard isFree || urlKeys.contains(key) else { return value }
            // With a scheme, a password and a query are recognised.
            let prefix = isFree || text.contains("://") && key != "path" ? "" : "http://"
            return URLText.withoutPassword(prefix + text).map { .string(String($0.dropFirst(prefix.count))) } ?? value
        }
    }

    /// A header that is not named like a credential may still hold a URL with one.
    static func masked(headerValue text: String) -> String {
        masked(.string(text), key: "", isFree: true).string ?? text
    }

    static func masked(binaryBody bytes: [UInt8]) -> [UInt8] {
        let latin1 = String(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) }))
        return masked(body: latin1).unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
    }

    /// A template in JSON or form encoding.
    static func masked(body: String) -> String {
        [#/(")([\w-]+)("\s*:\s*")((?:[^"\\]|\\.)+)/#, #/(^|[&?])([\w-]+)(=)([^&"\s]+)/#].reduce(body) { text, pattern in
            text.replacing(pattern) { match in
                let isSecret = CredentialName.isOne(String(match.2)) && !isReference(String(match.4), inTemplate: true)
                return isSecret ? match.1 + match.2 + match.3 + mask : match.0
            }
        }
    }

    /// `${env:TOKEN}`, or in a template `Bearer ${token}`: the text holds no secret itself.
    private static func isReference(_ text: String, inTemplate: Bool) -> Bool {
        let rest =
            text.hasPrefix("Bearer ") || text.hasPrefix("Basic ") ? text.drop { $0 != " " }.dropFirst() : text[...]
        return (inTemplate ? ["${"] : ["${env:", "${file:", "${var:"]).contains(where: rest.hasPrefix)
            && rest.firstIndex(of: "}") == rest.indices.last && !rest.contains(":-")
    }

    private static func restored(
        _ value: JSONValue, _ previous: JSONValue?, _ shown: JSONValue?, path: String
    ) throws(ControlError) -> JSONValue {
        switch value {
        case .object(var members):
            for (key, member) in members {
                members[key] = try restored(
                    member, previous?[key], shown?[key], path: path.isEmpty ? key : "\(path).\(key)")
            }
            return .object(members)
        case .array(var items):
            for index in items.indices {
                func item(_ list: JSONValue?) -> JSONValue? { list?.items?.dropFirst(index).first }
                items[index] = try restored(items[index], item(previous), item(shown), path: "\(path)[\(index)]")
            }
            return .array(items)
        case .string(let text) where text.contains(mask):
            if shown == value, let previous { return previous }
            let key = path.split(separator: ".").last.map(String.init) ?? ""
            // Elsewhere, such as in SQL, asterisks are ordinary text.
            let isMasked = key == "body" && shown?.string?.contains(mask) == true
            guard isMasked || urlKeys.contains(key) || secretKeys.contains(key) || CredentialName.isOne(key) else {
                return value
            }
            throw ControlError(
                .rejected,
                "\(path) has \(mask) in place of a secret that is not stored there\nNext: send the secret itself")
        default: return value
        }
    }
}
