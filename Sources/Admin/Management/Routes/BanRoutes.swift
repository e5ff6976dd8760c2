import Access
import ConfigSchema
import Control
import JSONTree

enum BanRoutes {
    /// Times are RFC 3339, and in requests also seconds since 1970; `until` may be `infinity`.
    struct Entry: ControlMessage {
        var `as`: Ban.Kind
        var who: String
        var by: String?
        var reason: String?
        var at: JSONValue?
        var until: JSONValue?
    }

    /// With the kinds of ban that each selects.
    private static let filters: [(name: String, kinds: [String])] = [
        ("clientid", ["clientid"]), ("username", ["username"]), ("peerhost", ["peerhost"]),
        ("like_clientid", ["clientid", "clientid_re"]), ("like_username", ["username", "username_re"]),
        ("like_peerhost", ["peerhost"]), ("like_peerhost_net", ["peerhost_net"]),
    ]

    static let all: [Route] = [
        .get("/banned", "List the bans", query: filters.map { .init($0.name, .string) } + Route.Parameter.paging) {
            request -> Listing<Entry> in
            var bans = try request.run(AccessOperations.bans, Empty())
            for (name, kinds) in filters {
                guard let text = request.string(name) else { continue }
                let matches = try matcher(name, text)
                bans = bans.filter { kinds.contains($0.kind.rawValue) && matches($0.who) }
            }
            return try request.page(of: bans.map(entry))
        },
        .send(.post, "/banned", "Ban clients and end their sessions", body: Entry.self) { request, given -> Entry in
            let ban = try AccessOperations.BanRecord(
                kind: given.as, who: given.who, by: given.by, reason: given.reason, at: seconds(given.at, "at"),
                until: given.until == "infinity" ? nil : seconds(given.until, "until"))
            return entry(try request.run(AccessOperations.addBan, .init(ban: ban, replace: false)))
        }.with(\.duplicateStatus, 400),
        .change(.delete, "/banned", "Delete all bans") {
            try $0.run(AccessOperations.removeBans, $0.run(AccessOperations.bans, Empty()))
        },
        .change(.delete, "/banned/{as}/{who}", "Delete a ban") { request in
            guard let kind = Ban.Kind(rawValue: request["as"]) else {
                throw ControlError(
                    .invalid, "\"as\" must be one of \(Ban.Kind.allCases.map(\.rawValue).joined(separator: ", "))")
            }
            try request.run(AccessOperations.removeBans, [.init(kind: kind, who: request["who"])])
        },
    ]

    private static func matcher(_ name: String, _ text: String) throws(ControlError) -> (String) -> Bool {
        if name.hasPrefix("like_") { return { Array($0.utf8).firstRange(of: text.utf8) != nil } }
        guard name == "peerhost" else { return { $0.utf8.elementsEqual(text.utf8) } }
        guard let address = NetworkAddress(text) else { throw ControlError(.invalid, "peerhost must be an IP address") }
        return { NetworkAddress($0) == address }
    }

    private static func entry(_ ban: AccessOperations.BanRecord) -> Entry {
        func time(_ seconds: Int64?) -> JSONValue? {
            seconds.map { .string(Timestamp.rfc3339(milliseconds: $0 * 1000)) }
        }
        return Entry(
            as: ban.kind, who: ban.who, by: ban.by, reason: ban.reason, at: time(ban.at),
            until: time(ban.until) ?? "infinity")
    }

    private static func seconds(_ time: JSONValue?, _ name: String) throws(ControlError) -> Int64? {
        guard let time else { return nil }
        guard
            let seconds = time.seconds ?? time.string.flatMap({ Timestamp.nanoseconds($0) }).map({ $0 / 1_000_000_000 })
        else {
            throw ControlError(.rejected, "\(name) must be an RFC 3339 time or seconds since 1970")
        }
        return seconds
    }
}
