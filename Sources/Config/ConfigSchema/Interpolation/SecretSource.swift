/// Where `${secret:NAME}` gets its value. [ADR-0064]
package enum SecretSource: Sendable, Equatable {
    /// A node's stored values. Any other name is an error.
    case stored([String: String])
    /// For checks, tests and previews: the given values, and a placeholder for any other name.
    case placeholders(except: [String: String])
    /// Every reference is an error, even one with a fallback.
    case refused(reason: String, hint: String)

    package static let outsideRules = SecretSource.refused(
        reason: "${secret:…} works only in rules, actions, connectors and sources",
        hint: "use ${env:NAME} or ${file:/path} here")

    package static let nameRule =
        "a secret's name must be 1 to 128 letters, digits, _, - and ., and start with a letter, digit or _"

    /// Valid as a word, a host name, a password and a signing secret.
    static let placeholder = "whsec_placeholderOfAnUnknownSecret0000"

    package static func isValid(name: String) -> Bool {
        (1...128).contains(name.utf8.count) && !name.hasPrefix("-") && !name.hasPrefix(".")
            && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "_-.".contains($0)) }
    }

    /// The names that a text refers to.
    package static func names(in text: String) -> Set<String> {
        Set(text.matches(of: #/\$\{secret:(\w[\w.-]*)(?:\}|:-)/#).map { String($0.1) })
    }

    var values: [String: String] {
        switch self {
        case .stored(let values), .placeholders(let values): values
        case .refused: [:]
        }
    }

    /// - Parameter key: the key whose value begins with the reference, if there is one.
    func placeholder(beginning key: String?) -> String? {
        guard case .placeholders = self else { return nil }
        let isURL = key.map { $0.hasSuffix("url") || ["webhook", "http", "endpoint"].contains($0) } ?? false
        return isURL ? "https://secret.invalid/\(Self.placeholder)" : Self.placeholder
    }
}
