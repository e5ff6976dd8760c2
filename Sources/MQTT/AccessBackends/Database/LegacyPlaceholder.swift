import Access

/// A placeholder of EMQX 4. As plain text it finds no row, and so lifts a denial without a sign.
enum LegacyPlaceholder: String, CaseIterable {
    case username = "%u"
    case clientID = "%c"
    case peerHost = "%a"
    case commonName = "%C"
    case subject = "%d"

    /// Those that topics had.
    static let names: [LegacyPlaceholder] = [.username, .clientID]

    private var replacement: String {
        let placeholder: AccessTemplate.Placeholder =
            switch self {
            case .username: .username
            case .clientID: .clientID
            case .peerHost: .peerHost
            case .commonName: .commonName
            case .subject: .subject
            }
        return "${\(placeholder.name)}"
    }

    var advice: String { "\(rawValue) is a placeholder of EMQX 4; write \(replacement)" }

    static func replacingNames(in text: String) -> String {
        names.reduce(text) { $0.replacing($1.rawValue, with: $1.replacement) }
    }

    /// The topic with its levels `%u` and `%c` replaced; nil if it has none.
    static func replacingLevels(of topic: String) -> String? {
        guard topic.utf8.contains(UInt8(ascii: "%")), !topic.hasPrefix("eq ") else { return nil }
        let replaced = topic.split(separator: "/", omittingEmptySubsequences: false)
            .map { level in names.first { $0.rawValue == level }?.replacement ?? String(level) }.joined(separator: "/")
        return replaced == topic ? nil : replaced
    }
}
