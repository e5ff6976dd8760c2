package import Buffers
import Topics

/// The topics that a rule speaks of: a filter whose levels may hold `${clientid}` and the like, or with `eq ` one text.
///
/// For a rule that allows, the pattern is cut into levels first and the values are compared as text, so a value with
/// `+`, `#` or `/` matches no topic. [CVE-2017-7650] For a rule that denies, the values are put in first, as in EMQX, so
/// no name escapes the rule.
package struct TopicPattern: Sendable, Equatable {
    enum Level: Sendable, Equatable {
        case literal([UInt8])
        case template(AccessTemplate)
        case single
        case multi
    }

    let levels: [Level]
    /// All levels as one text.
    private let whole: AccessTemplate
    /// `eq a/#`: this very text and nothing that it would match. [EMQX acl: eq]
    let exact: [UInt8]?
    /// Whether a first level `+` or `#` also matches one that begins with `$`, as in EMQX's access rules.
    private let matchesDollar: Bool

    /// Equal for equal patterns.
    var comparedText: String {
        if let exact { return "eq " + String(decoding: exact, as: UTF8.self) }
        return whole.pieces.reduce(matchesDollar ? "$ " : "- ") { text, piece in
            switch piece {
            case .text(let bytes): text + String(decoding: bytes, as: UTF8.self).debugDescription
            case .value(let placeholder): text + placeholder.name
            }
        }
    }

    /// - Throws: what is wrong with it, in words.
    package init(_ text: String, matchesDollar: Bool = false) throws(AccessRuleError) {
        self.matchesDollar = matchesDollar
        if text.hasPrefix("eq ") {
            exact = String(text.dropFirst(3)).bytes
            levels = []
            whole = try AccessTemplate("")
            return
        }
        exact = nil
        var bytes = text
        guard bytes.withUTF8({ TopicSyntax.isFilter(Bytes($0)) }) else {
            throw AccessRuleError("\"\(text)\" is not a valid topic filter")
        }
        var levels: [Level] = []
        // By bytes: as characters, a slash and a combining mark behind it would be one.
        for part in text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) {
            let part = String(Substring(part))
            switch part {
            case "+": levels.append(.single)
            case "#": levels.append(.multi)
            default:
                let template = try AccessTemplate(part)
                levels.append(template.constant.map { .literal($0) } ?? .template(template))
            }
        }
        self.levels = levels
        whole = try AccessTemplate(text)
    }

    /// Whether every topic that the topic or filter stands for is the pattern's: what a rule that allows must say.
    /// - Parameter mayMatchDollar: false overrides the pattern's own ``matchesDollar``.
    package func covers(_ filter: Bytes, for client: ClientAccess, mayMatchDollar: Bool = true) -> Bool {
        if let exact { return exact.elementsEqual(filter) }
        let matchesDollar = matchesDollar && mayMatchDollar
        var words = Words(filter)
        for (index, level) in levels.enumerated() {
            let word = words.next()
            switch level {
            case .multi:
                // `a/#` speaks of `a` as well. [MQTT-4.7.1-2]
                return index > 0 || matchesDollar || !(word.map(Self.isSystem) ?? false)
            case .single:
                guard let word, !Self.isMulti(word), index > 0 || matchesDollar || !Self.isSystem(word) else {
                    return false
                }
            case .literal(let text):
                guard let word, text.elementsEqual(word) else { return false }
            case .template(let template):
                // Nobody gets `$SYS/…` by calling himself that.
                guard let word, !Self.isWildcard(word),
                    index > 0 || !Self.isSystem(word) || template.beginsWithText, template.equals(word, client)
                else { return false }
            }
        }
        return words.next() == nil
    }

    /// Whether some topic is the pattern's and the filter's: enough for a rule that denies, since a message on it would
    /// reach the client.
    package func overlaps(_ filter: Bytes, for client: ClientAccess) -> Bool {
        if let exact { return exact.elementsEqual(filter) }
        return whole.withRendered(client) { overlap($0, filter) } ?? false
    }

    /// Whether denying one filter refuses a subscription to another, which EMQX would not match with it.
    package static func refusesMore(denying denied: String, than filter: String) -> Bool {
        let client = ClientAccess(clientID: "x", username: "x")
        guard let pattern = try? TopicPattern(denied, matchesDollar: true),
            let bytes = try? AccessTemplate(filter).render(client)
        else { return false }
        return bytes.withUnsafeBytes { pattern.overlaps($0, for: client) && !pattern.covers($0, for: client) }
    }

    private func overlap(_ one: Bytes, _ other: Bytes) -> Bool {
        var left = Words(one)
        var right = Words(other)
        var isFirst = true
        while true {
            switch (left.next(), right.next()) {
            case (nil, nil): return true
            // `a/#` matches `a` too. [MQTT-4.7.1-2]
            case (let word?, nil), (nil, let word?): return Self.isMulti(word)
            case (let a?, let b?):
                // [MQTT-4.7.2-1]
                if isFirst,
                    !matchesDollar && Self.isWildcard(a) && Self.isSystem(b) || Self.isWildcard(b) && Self.isSystem(a)
                {
                    return false
                }
                if Self.isMulti(a) || Self.isMulti(b) { return true }
                guard Self.isSingle(a) || Self.isSingle(b) || a.elementsEqual(b) else { return false }
            }
            isFirst = false
        }
    }

    private static let dollar = UInt8(ascii: "$")
    private static func isSystem(_ word: Bytes) -> Bool { word.first == dollar }
    private static func isMulti(_ word: Bytes) -> Bool { word.count == 1 && word[0] == UInt8(ascii: "#") }
    private static func isSingle(_ word: Bytes) -> Bool { word.count == 1 && word[0] == UInt8(ascii: "+") }
    private static func isWildcard(_ word: Bytes) -> Bool { isMulti(word) || isSingle(word) }

    /// The levels of a topic, one after the other, in place.
    private struct Words {
        private let bytes: Bytes
        private var start = 0

        init(_ bytes: Bytes) { self.bytes = bytes }

        mutating func next() -> Bytes? {
            guard start <= bytes.count else { return nil }
            var end = start
            while end < bytes.count, bytes[end] != UInt8(ascii: "/") { end += 1 }
            defer { start = end + 1 }
            return Bytes(rebasing: bytes[start..<end])
        }
    }
}
