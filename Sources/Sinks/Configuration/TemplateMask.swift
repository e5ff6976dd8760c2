import Buffers
import ConfigSchema

/// Hides secrets in a definition before anything is rendered from it, so that no encoding reveals one and rows stay as they are.
package enum TemplateMask {
    package static let stars = "******"
    /// Names whose values may be URLs, also where no field declares them.
    package static let urlKeys: Set = ["url", "path", "proxy", "server", "token_url", "webhook", "http"]
    /// Mappings whose keys the user chooses.
    package static let freeMappings: Set = ["headers", "body", "envelope"]
    /// Masked also where no field declares them. Another name here would hide data that released versions show.
    private static let secretNames: Set = [
        "password", "secret", "previous_secret", "client_secret", "bearer", "secret_access_key",
    ]
    /// Stands for an origin that is hidden, since a connector needs a valid one.
    private static let hiddenOrigin = "http://hidden.invalid"

    /// For names that no field declares, such as the members of a payload's template.
    /// - Parameter isFree: whether the key lies in one of the ``freeMappings``, where more names count.
    package static func suggestsSecret(key: String, isFree: Bool) -> Bool {
        isFree ? CredentialName.isOne(key) : secretNames.contains(key)
    }

    /// The mask, unless the text only refers to the secret.
    package static func masked(secret text: String, inTemplate: Bool) -> String {
        isReference(text, inTemplate: inTemplate) ? text : stars
    }

    /// Hides the secrets that are written literally in a key's value.
    package static func masked(_ text: String, key: String, isFree: Bool) -> String {
        if suggestsSecret(key: key, isFree: isFree) { return masked(secret: text, inTemplate: isFree) }
        if key == "body" || key == "envelope" { return masked(body: text) }
        guard isFree || urlKeys.contains(key) else { return text }
        // With a scheme, a password and a query are recognised.
        let prefix = isFree || text.hasSubstring("://") && key != "path" ? "" : "http://"
        return URLText.withoutPassword(prefix + text).map { String($0.dropFirst(prefix.count)) } ?? text
    }

    /// A URL that was made from a masked connector, as it is shown.
    package static func shown(url: String) -> String {
        url.hasPrefix(hiddenOrigin) ? stars + url.dropFirst(hiddenOrigin.count) : url
    }

    /// The action with masks in its templates; nil if it is invalid then.
    package static func masked(_ action: SinkConfiguration, of type: any SinkType) -> SinkConfiguration? {
        let templates = (type.templateNodes(action) + [type.outputPath(action)]).compactMap { $0 }
        var context = ReadContext()
        guard let values = type.actionFields.read(masked(templates, in: action.values.node), &context) else {
            return nil
        }
        let connector = action.connector.flatMap { values in
            guard let fields = type.connectorFields else { return values }
            return fields.read(masked(templates, in: values.node), &context)
        }
        guard (connector == nil) == (action.connector == nil) else { return nil }
        return SinkConfiguration(
            name: action.name, values: values, connector: connector, syntax: action.syntax,
            secrets: action.secrets)
    }

    /// Hides both what variables and files have brought into a template and its literal secrets.
    static func masked(_ node: YAMLNode, key: String, isFree: Bool = false) -> YAMLNode {
        var result = node
        let isInnerFree = isFree || freeMappings.contains(key)
        switch node.content {
        case .scalar(let text):
            var hidden = masked(withoutReferences(text, of: node), key: key, isFree: isFree)
            if key == "url", !isFree { hidden = withValidOrigin(hidden) }
            guard hidden != text, !node.isNull else { return node }
            (result.content, result.style, result.tag, result.replacements) = (.scalar(hidden), .doubleQuoted, nil, [])
        case .sequence(let items): result.content = .sequence(items.map { masked($0, key: key, isFree: isFree) })
        case .mapping(let entries):
            result.content = .mapping(
                entries.map {
                    let key = suggestsSecret(key: key, isFree: isFree) ? key : $0.name
                    return YAMLEntry(key: $0.key, value: masked($0.value, key: key, isFree: isInnerFree))
                })
        }
        return result
    }

    private static func masked(_ templates: [YAMLNode], in node: YAMLNode) -> YAMLNode {
        guard let entries = node.entries else { return node }
        var result = node
        result.content = .mapping(
            entries.map { entry in
                let value = entry.value
                let isTemplate = templates.contains { $0.start == value.start && $0.text == value.text }
                return YAMLEntry(
                    key: entry.key, value: isTemplate ? masked(value, key: entry.name) : masked(templates, in: value))
            })
        return result
    }

    private static func withoutReferences(_ text: String, of node: YAMLNode) -> String {
        guard node.holdsSecret else { return text }
        var bytes = Array(text.utf8)
        for replacement in node.replacements.reversed() where !replacement.value.isEmpty {
            bytes.replaceSubrange(replacement.value.clamped(to: bytes.indices), with: stars.utf8)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private static func withValidOrigin(_ url: String) -> String {
        let authority = url.firstRange(of: "://")?.upperBound ?? url.startIndex
        let end = url[authority...].firstIndex { "/?#".contains($0) } ?? url.endIndex
        let host = url[authority..<end].split(separator: "@").last ?? ""
        return url[..<authority].contains(stars) || host.contains(stars) ? hiddenOrigin + url[end...] : url
    }

    /// A template in JSON or form encoding.
    private static func masked(body: String) -> String {
        [#/(")([\w-]+)("\s*:\s*")((?:[^"\\]|\\.)+)/#, #/(^|[&?])([\w-]+)(=)([^&"\s]+)/#].reduce(body) { text, pattern in
            text.replacing(pattern) { match in
                let isSecret = CredentialName.isOne(String(match.2)) && !isReference(String(match.4), inTemplate: true)
                return isSecret ? match.1 + match.2 + match.3 + stars : match.0
            }
        }
    }

    /// `${env:TOKEN}`, or in a template `Bearer ${token}`: the text holds no secret itself.
    private static func isReference(_ text: String, inTemplate: Bool) -> Bool {
        let rest =
            text.hasPrefix("Bearer ") || text.hasPrefix("Basic ") ? text.drop { $0 != " " }.dropFirst() : text[...]
        return (inTemplate ? ["${"] : ["${env:", "${file:", "${secret:", "${var:"]).contains(where: rest.hasPrefix)
            && rest.firstIndex(of: "}") == rest.indices.last && !rest.hasSubstring(":-")
    }
}
