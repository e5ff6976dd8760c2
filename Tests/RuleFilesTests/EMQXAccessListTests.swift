import Access
import ConfigSchema
import EMQXImport
import EMQXSyntax
import TestSupport
import Testing

/// Random `acl.conf` files, imported, against a plain model of EMQX's `emqx_authz_rule` before and since 5.8.2.
struct `An imported access list` {
    private struct Client {
        let id: String
        let username: String?
        let group: String?
        let host: String
    }

    private struct Request {
        let action: AccessAction
        let topic: String
        let qos: UInt8
        let isRetained: Bool
        /// Whether the broker's leading wildcards match `$`, as before EMQX 5.8.2.
        var matchesDollar = true
    }

    /// A part of a rule: its Erlang text, and whether it matches.
    private struct Part {
        let text: String
        let matches: (Client, Request) -> Bool
    }

    private static let names = ["a", "b", "a/b", "#", "+", "$SYS", ""]
    private static let levels = ["a", "b", "default", "$SYS", "10.0.0.1"]

    private static func who(_ random: inout SplitMix, depth: Int = 0) -> Part {
        let name = ["a", "b"].randomElement(using: &random) ?? ""
        switch Int.random(in: 0..<(depth < 2 ? 11 : 9), using: &random) {
        case 0: return Part(text: "{username, \"\(name)\"}") { client, _ in client.username == name }
        case 1: return Part(text: "{client, {re, \"^\(name)\"}}") { client, _ in client.id.hasPrefix(name) }
        case 2: return Part(text: "{client_attr, \"group\", \"\(name)\"}") { client, _ in client.group == name }
        case 3:
            return Part(text: "{client_attr, \"group\", {re, \"\(name)$\"}}") { client, _ in
                client.group?.hasSuffix(name) == true
            }
        case 4: return Part(text: "{ipaddr, \"10.0.0.0/8\"}") { client, _ in client.host.hasPrefix("10.") }
        // Sluice lacks this one.
        case 5: return Part(text: "{zone, \"default\"}") { _, _ in true }
        case 6...8: return Part(text: "all") { _, _ in true }
        case let choice:
            let parts = [who(&random, depth: depth + 1), who(&random, depth: depth + 1)]
            return Part(text: "{'\(choice == 9 ? "and" : "or")', [\(parts[0].text), \(parts[1].text)]}") {
                client, request in
                parts.count { $0.matches(client, request) } >= (choice == 9 ? 2 : 1)
            }
        }
    }

    private static func action(_ random: inout SplitMix) -> Part {
        let name = ["publish", "subscribe", "all"].randomElement(using: &random) ?? ""
        let applies: (Request) -> Bool = { name == "all" || name == $0.action.rawValue }
        switch Int.random(in: 0..<5, using: &random) {
        case 0: return Part(text: "{\(name), [{qos, [1, 2]}]}") { applies($1) && $1.qos > 0 }
        case 1:
            // Of two options, the first counts.
            return Part(text: "{\(name), [{retain, true}, {retain, false}]}") {
                applies($1) && ($1.action == .subscribe || $1.isRetained)
            }
        default: return Part(text: name) { applies($1) }
        }
    }

    private static func filter(of levels: [String], wildcards: Bool, _ random: inout SplitMix) -> String {
        let own = (0..<Int.random(in: 0...2, using: &random)).compactMap { _ in
            (levels + (wildcards ? ["+"] : [])).randomElement(using: &random)
        }
        return (own + (wildcards && Bool.random(using: &random) ? ["#"] : own.isEmpty ? ["a"] : [])).joined(
            separator: "/")
    }

    private static func topic(_ random: inout SplitMix) -> Part {
        let placeholders = ["${username}", "${clientid}", "${client_attrs.group}", "${zone}"]
        if Int.random(in: 0..<6, using: &random) == 0 {
            let exact = filter(of: levels, wildcards: true, &random)
            return Part(text: "{eq, \"\(exact)\"}") { $1.topic == exact }
        }
        let pattern = filter(of: levels + levels + placeholders + ["${peerhost}"], wildcards: true, &random)
        return Part(text: "\"\(pattern)\"") { client, request in
            var rendered = pattern
            for (placeholder, value) in zip(placeholders, [client.username, client.id, client.group, "default"])
            where pattern.contains(placeholder) {
                guard let value else { return false }
                rendered = rendered.replacing(placeholder, with: value)
            }
            let hasLeadingWildcard = ["#", "+"].contains(words(rendered).first)
            if !request.matchesDollar, hasLeadingWildcard, request.topic.hasPrefix("$") { return false }
            return matches(words(request.topic), words(rendered))
        }
    }

    private static func words(_ topic: String) -> ArraySlice<Substring> {
        topic.split(separator: "/", omittingEmptySubsequences: false)[...]
    }

    /// `emqx_topic:match_tokens/2`: a subscription's wildcards are plain words.
    private static func matches(_ topic: ArraySlice<Substring>, _ filter: ArraySlice<Substring>) -> Bool {
        if filter == ["#"] { return true }
        guard let word = topic.first, let level = filter.first else { return topic.isEmpty && filter.isEmpty }
        return (word == level || level == "+") && matches(topic.dropFirst(), filter.dropFirst())
    }

    /// What the import is told, and what the broker may then be.
    private static let versions: [(version: String, matchesDollar: [Bool])] = [
        ("5.8.1", [true]), ("5.8.2", [false]), ("6", [false]), ("5.8", [true, false]), ("latest", [true, false]),
    ]

    @Test(arguments: TestSize.count([UInt64(1)], full: [1, 2]), versions)
    func `never allows what EMQX denies`(seed: UInt64, emqx: (version: String, matchesDollar: [Bool])) throws {
        var random = SplitMix(state: seed)
        var counts = (emqx: 0, both: 0)
        for _ in 0..<TestSize.count(20, full: 60) {
            let rules = (0..<Int.random(in: 1...5, using: &random)).map { _ in
                (
                    allows: Bool.random(using: &random),
                    parts: [Self.who(&random), Self.action(&random), Self.topic(&random)]
                )
            }
            let text = rules.map {
                "{\($0.allows ? "allow" : "deny"), \($0.parts[0].text), \($0.parts[1].text), [\($0.parts[2].text)]}.\n"
            }.joined()
            let imported = try Self.imported(text, version: emqx.version)
            for _ in 0..<TestSize.count(80, full: 300) {
                var (client, request) = Self.sample(&random)
                request.matchesDollar = emqx.matchesDollar.randomElement(using: &random) ?? true
                let expected = rules.first { $0.parts.allSatisfy { $0.matches(client, request) } }?.allows
                let decision = Self.decide(imported, client, request)
                // No opinion may become either answer, by no_match.
                try #require(expected != false || decision == false, "EMQX denies \(client) \(request) by\n\(text)")
                try #require(
                    decision != true || expected == true, "EMQX does not allow \(client) \(request) by\n\(text)")
                if expected == true { counts.emqx += 1 }
                if decision == true { counts.both += 1 }
            }
        }
        #expect(
            counts.both > TestSize.count(33, full: 100) && counts.both * 2 > counts.emqx,
            "most of what EMQX allows is allowed: \(counts)")
    }

    @Test(arguments: [("5.8.1", true, false), ("5.8.2", false, nil), ("5", false, false), ("latest", false, false)])
    func `covers $SYS with a wildcard as its version does`(version: String, allows: Bool, denial: Bool?) throws {
        let client = Client(id: "c", username: nil, group: nil, host: "10.0.0.1")
        let request = Request(action: .subscribe, topic: "$SYS/a", qos: 0, isRetained: false)
        func decision(_ permission: String) throws -> Bool? {
            Self.decide(try Self.imported("{\(permission), all, all, [\"#\"]}.", version: version), client, request)
        }
        #expect(try decision("allow") == (allows ? true : nil))
        #expect(try decision("deny") == denial)
    }

    private static func sample(_ random: inout SplitMix) -> (Client, Request) {
        func name() -> String? {
            Int.random(in: 0..<8, using: &random) == 0
                ? nil : (names + ["a", "b", "a", "b"]).randomElement(using: &random)
        }
        let client = Client(
            id: name() ?? "c", username: name(), group: name(),
            host: Bool.random(using: &random) ? "10.0.0.1" : "192.0.2.1")
        let subscribes = Bool.random(using: &random)
        let request = Request(
            action: subscribes ? .subscribe : .publish, topic: filter(of: levels, wildcards: subscribes, &random),
            qos: UInt8.random(in: 0...2, using: &random), isRetained: !subscribes && Bool.random(using: &random))
        return (client, request)
    }

    private static func imported(_ text: String, version: String) throws -> AccessRules {
        var options = ImportOptions()
        options.version = EMQXVersion(version)
        let result = try EMQXConversion(
            [InputFile(path: "acl.conf", bytes: Array(text.utf8))], into: "/out", options: options,
            environment: Environment())
        guard let file = result.files.first(where: { $0.path == "acl.yaml" }) else { return AccessRules([]) }
        let root = YAMLParser.parse(SourceFile(name: file.path, bytes: file.bytes)).documents.first
        return try AccessFile.rules(#require(root?["rules"]), name: file.path)
    }

    private static func decide(_ rules: AccessRules, _ client: Client, _ request: Request) -> Bool? {
        var attributes = ClientAttributes()
        attributes["group"] = client.group
        let access = ClientAccess(
            clientID: client.id, username: client.username, peerHost: client.host, attributes: attributes)
        return Array(request.topic.utf8).withUnsafeBytes {
            rules.decide(
                access, AccessRequest(request.action, topic: $0, qos: request.qos, isRetained: request.isRetained))
        }
    }
}
