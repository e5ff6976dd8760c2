import Cryptography

/// Hashes by which nodes of one version compare the files that they have loaded.
enum ContentHash {
    static func of(_ bytes: [UInt8]) -> UInt64 {
        HashFunction.sha256.hash(bytes).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Without comment lines and empty lines.
    static func ofLines(_ bytes: [UInt8]) -> UInt64 {
        let lines = bytes.split { $0 == 0x0A || $0 == 0x0D }.filter { line in
            line.first { $0 != 0x20 && $0 != 0x09 }.map { $0 != UInt8(ascii: "#") } ?? false
        }
        return of(Array(lines.joined(separator: [0x0A])))
    }
}

extension AccessRules {
    /// Of the parsed rules, so that comments, layout and defaults that are written out do not count.
    var contentHash: UInt64 { ContentHash.of(rules.map(\.comparedText).joined(separator: "\n").bytes) }
}

extension AccessRule {
    /// It is equal for equal rules.
    var comparedText: String {
        [
            permission.rawValue, who.comparedText, action?.rawValue ?? "", "\(qos)", retain?.description ?? "",
            topics.map(\.comparedText).sorted().joined(separator: "\0"),
        ].joined(separator: " ")
    }
}

extension AccessRule.Who {
    fileprivate var comparedText: String {
        switch self {
        case .all: "all"
        case .username(let name): "username \(name.debugDescription)"
        case .usernameMatches(let pattern): "username \(pattern.sourceHash)"
        case .clientID(let name): "clientid \(name.debugDescription)"
        case .clientIDMatches(let pattern): "clientid \(pattern.sourceHash)"
        case .attribute(let name, let value): "attribute \(name) \(value.debugDescription)"
        case .attributeMatches(let name, let pattern): "attribute \(name) \(pattern.sourceHash)"
        case .addresses(let ranges): "addresses \(ranges.map { "\($0)" }.sorted())"
        case .and(let parts): "and(\(parts.map(\.comparedText).sorted().joined(separator: ",")))"
        case .or(let parts): "or(\(parts.map(\.comparedText).sorted().joined(separator: ",")))"
        }
    }
}
