import ConfigSchema
import JSONTree
import Synchronization

/// Who is kept out. [EMQX banned]
package struct Ban: Sendable {
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case clientID = "clientid"
        case username
        case peerHost = "peerhost"
        case clientIDPattern = "clientid_re"
        case usernamePattern = "username_re"
        case network = "peerhost_net"
    }

    package var kind: Kind
    package var who: String
    package var by: String
    package var reason: String
    /// Seconds since 1970.
    package var at: Int64
    /// Seconds since 1970; nil for ever.
    package var until: Int64?

    package init(kind: Kind, who: String, by: String, reason: String = "", at: Int64, until: Int64?) {
        self.kind = kind
        self.who = who
        self.by = by
        self.reason = reason
        self.at = at
        self.until = until
    }
}

/// The bans of a node, in one file of its data directory. Looked at once a CONNECT.
package final class BanTable: AccessTable {
    private struct Key: Hashable, Sendable {
        var kind: Ban.Kind
        var who: [UInt8]

        init(_ kind: Ban.Kind, _ who: String) {
            self.kind = kind
            // An address may be written in several ways, and clients come with one.
            self.who = (kind == .peerHost ? NetworkAddress(who)?.text ?? who : who).bytes
        }

        /// Nil for what ``bytes`` never gives.
        init?(_ bytes: [UInt8]) {
            let parts = bytes.split(separator: 0, maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, let kind = Ban.Kind(rawValue: String(decoding: parts[0], as: UTF8.self)) else {
                return nil
            }
            self.kind = kind
            who = Array(parts[1])
        }

        var bytes: [UInt8] { kind.rawValue.bytes + [0] + who }
    }

    private enum Matcher: Sendable {
        case pattern(AccessPattern)
        case network(AddressRange)
    }

    private struct State: Sendable {
        var bans: [Key: Ban] = [:]
        /// Of those that are no plain names.
        var matchers: [Key: Matcher] = [:]
        /// What the node has found by itself: in no file, and not the cluster's.
        var own: Set<Key> = []

        mutating func remove(_ key: Key) -> Bool {
            matchers[key] = nil
            own.remove(key)
            return bans.removeValue(forKey: key) != nil
        }
    }

    /// What patterns have said of names. Each retained message asks about its client anew, and a name may be made to take a pattern
    /// milliseconds.
    private struct Outcomes: Sendable {
        struct Question: Hashable, Sendable {
            var pattern: UInt64
            var name: [UInt8]
        }

        var known: [Question: Bool] = [:]
        var bytes = 0
        static let mostBytes = 8 << 20
    }

    private let path: String?
    private let files: TableFiles
    private let state: Mutex<State>
    private let outcomes = Mutex(Outcomes())
    package static let maximumBans = 100_000
    static let fileName = "banned.json"

    package init(path: String?, files: TableFiles = .system) throws(AccessFailure) {
        self.path = path
        self.files = files
        var known = State()
        if let path, let bytes = try files.read(path) {
            guard let list = JSONValue(bytes)?["banned"]?.items else {
                throw AccessFailure("the file \(path) is damaged: it is not a list of bans")
            }
            for (index, item) in list.enumerated() {
                guard let ban = Self.ban(item) else {
                    throw AccessFailure("the file \(path) is damaged at ban \(index + 1)")
                }
                try Self.add(ban, to: &known)
            }
        }
        state = Mutex(known)
    }

    private static func add(_ ban: Ban, to state: inout State) throws(AccessFailure) {
        guard !ban.who.isEmpty else { throw AccessFailure("a ban needs a non-empty \"who\"") }
        let key = Key(ban.kind, ban.who)
        do throws(AccessRuleError) {
            switch ban.kind {
            case .clientIDPattern, .usernamePattern: state.matchers[key] = .pattern(try AccessPattern(ban.who))
            case .network: state.matchers[key] = .network(try AddressRange(rule: ban.who))
            case .peerHost where NetworkAddress(ban.who) == nil:
                throw AccessRuleError("\"\(ban.who)\" is not an IP address; use peerhost_net for networks")
            case .peerHost: break
            case .clientID, .username: break
            }
        } catch { throw AccessFailure("\(error)") }
        state.bans[key] = ban
    }

    package enum Change: Sendable {
        /// Adds or replaces one. A full table refuses further ones.
        case add(Ban)
        /// Fails if that client, user or address is banned.
        case create(Ban)
        case remove(Ban.Kind, String)
    }

    @discardableResult
    package func apply(_ changes: [Change]) throws(AccessFailure) -> Int {
        let result = state.withLock { state -> Result<Int, AccessFailure> in
            Result { () throws(AccessFailure) in
                var changed = state
                var count = 0
                for change in changes { count += try Self.apply(change, to: &changed).count }
                try write(changed)
                state = changed
                return count
            }
        }
        return try result.get()
    }

    /// Adds a ban of the node's own, for a while: it is in no file, and holds here alone.
    package func addOwn(_ ban: Ban) throws(AccessFailure) {
        let result = state.withLock { state -> Result<Void, AccessFailure> in
            Result { () throws(AccessFailure) in
                _ = try Self.apply(.add(ban), to: &state)
                state.own.insert(Key(ban.kind, ban.who))
            }
        }
        try result.get()
    }

    /// - Returns: whether there was such a ban of the node's own.
    package func removeOwn(_ kind: Ban.Kind, _ who: String) -> Bool {
        state.withLock { $0.own.contains(Key(kind, who)) && $0.remove(Key(kind, who)) }
    }

    /// - Returns: what is not as before; bans that are over go as well.
    private static func apply(_ change: Change, to state: inout State) throws(AccessFailure) -> [Key] {
        switch change {
        case .create(let ban) where holds(state.bans[Key(ban.kind, ban.who)], ban.at):
            throw AccessFailure("\(ban.kind.rawValue) \(ban.who) is already banned", .alreadyExists)
        case .add(let ban), .create(let ban):
            let over = state.bans.filter { ($0.value.until ?? .max) <= ban.at }.map(\.key)
            for key in over { _ = state.remove(key) }
            let key = Key(ban.kind, ban.who)
            guard state.bans.count < maximumBans || state.bans[key] != nil else {
                throw AccessFailure("ban limit (\(maximumBans)) reached")
            }
            try add(ban, to: &state)
            state.own.remove(key)
            return over + [key]
        case .remove(let kind, let who):
            guard state.remove(Key(kind, who)) else {
                throw AccessFailure("\(kind.rawValue) \(who) is not banned", .notFound)
            }
            return [Key(kind, who)]
        }
    }

    /// - Parameter now: seconds since 1970.
    package func isBanned(clientID: String, username: String?, peerHost: String, now: Int64) -> Bool {
        let (isKnown, matchers) = state.withLock { state -> (Bool, [Key: Matcher]) in
            guard !state.bans.isEmpty else { return (false, [:]) }
            let names =
                [Key(.clientID, clientID), Key(.peerHost, peerHost)] + (username.map { [Key(.username, $0)] } ?? [])
            return (names.contains { Self.holds(state.bans[$0], now) }, state.matchers)
        }
        // Without the lock: patterns take their time, and all shards come here.
        let matching = matchers.filter { key, matcher in
            switch (matcher, key.kind) {
            case (.network(let range), _): range.contains(host: peerHost)
            case (.pattern(let pattern), .usernamePattern):
                username.map { fits($0, pattern) } ?? false
            case (.pattern(let pattern), _): fits(clientID, pattern)
            }
        }
        return isKnown
            || !matching.isEmpty
                && state.withLock { state in
                    matching.keys.contains { Self.holds(state.bans[$0], now) }
                }
    }

    /// Whether the pattern fits the name, or gives up.
    private func fits(_ name: String, _ pattern: AccessPattern) -> Bool {
        let question = Outcomes.Question(pattern: pattern.number, name: name.bytes)
        if let known = outcomes.withLock({ $0.known[question] }) { return known }
        let fits = pattern.matches(name, unclear: true)
        outcomes.withLock { outcomes in
            if outcomes.bytes > Outcomes.mostBytes { outcomes = Outcomes() }
            outcomes.bytes += question.name.count + 64
            outcomes.known[question] = fits
        }
        return fits
    }

    private static func holds(_ ban: Ban?, _ now: Int64) -> Bool { ban.map { ($0.until ?? .max) > now } ?? false }

    /// Those in force.
    package func list(now: Int64) -> [Ban] {
        state.withLock { $0.bans.values.filter { ($0.until ?? .max) > now } }
            .sorted { ($0.kind.rawValue, $0.who) < ($1.kind.rawValue, $1.who) }
    }

    /// Whether nobody is banned, but by the node itself or by the other table too.
    func isEmpty(now: Int64, apartFrom other: BanTable?) -> Bool {
        let others = other?.state.withLock { $0.bans } ?? [:]
        return state.withLock { state in
            state.bans.allSatisfy { state.own.contains($0.key) || others[$0.key] != nil || !Self.holds($0.value, now) }
        }
    }

    // MARK: The file

    private static func ban(_ item: JSONValue) -> Ban? {
        guard let kind = item["as"]?.string.flatMap(Ban.Kind.init), let who = item["who"]?.string,
            let at = item["at"]?.seconds
        else { return nil }
        return Ban(
            kind: kind, who: who, by: item["by"]?.string ?? "", reason: item["reason"]?.string ?? "", at: at,
            until: item["until"]?.seconds)
    }

    private static func item(_ ban: Ban) -> JSONValue {
        var members: [String: JSONValue] = [
            "as": .string(ban.kind.rawValue), "who": .string(ban.who), "by": .string(ban.by),
            "reason": .string(ban.reason),
            "at": .integer(Int(ban.at)),
        ]
        if let until = ban.until { members["until"] = .integer(Int(until)) }
        return .object(members)
    }

    private func write(_ state: State) throws(AccessFailure) {
        guard let path else { return }
        try files.replace(path, Self.file(state.bans.filter { !state.own.contains($0.key) }.map(\.value)))
    }

    /// The content of a file with these bans.
    package static func file(_ bans: [Ban]) -> [UInt8] {
        let list = bans.sorted { ($0.kind.rawValue, $0.who) < ($1.kind.rawValue, $1.who) }.map(item)
        return JSONValue.object(["banned": .array(list)]).encoded(pretty: true)
    }

    /// - Throws: if a table would refuse the ban's name, pattern or address.
    package static func check(_ ban: Ban) throws(AccessFailure) {
        var state = State()
        try add(ban, to: &state)
    }

    // MARK: AccessTable

    package func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow] {
        var state = state.withLock { $0 }
        var keys: [Key] = []
        for change in changes { keys += try Self.apply(change, to: &state) }
        return keys.map { key in AccessRow(key: key.bytes, value: state.bans[key].map { Self.item($0).encoded() }) }
    }

    package var rows: [AccessRow] {
        let state = state.withLock { $0 }
        return state.bans.filter { !state.own.contains($0.key) }
            .map { AccessRow(key: $0.bytes, value: Self.item($1).encoded()) } + [AccessRow(key: [], value: [1])]
    }

    package func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure) {
        var known: [(key: Key, ban: Ban?)] = []
        var unreadable = Self.read(rows) { row, item throws(AccessFailure) in
            let ban = item.flatMap(Self.ban)
            guard let key = Key(row.key), item == nil || ban != nil else { throw AccessFailure("it is not a ban") }
            known.append((key, ban))
        }
        unreadable += state.withLock { state in
            if replacesAll { for key in state.bans.keys where !state.own.contains(key) { _ = state.remove(key) } }
            return known.count { key, ban in !Self.take(ban, key, into: &state) }
        }
        try Self.check(unreadable: unreadable, "bans")
    }

    /// - Returns: false when the ban can't be understood.
    private static func take(_ ban: Ban?, _ key: Key, into state: inout State) -> Bool {
        guard let ban else {
            if !state.own.contains(key) { _ = state.remove(key) }
            return true
        }
        do throws(AccessFailure) { try add(ban, to: &state) } catch { return false }
        state.own.remove(key)
        return true
    }

    package func save() throws(AccessFailure) { try write(state.withLock { $0 }) }
}
