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

    static let all: [Route] = [
        .get("/banned", "List the bans", query: Route.Parameter.paging) {
            try $0.page(of: $0.run(AccessOperations.bans, Empty()).map(entry))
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
                    .invalid, "as is one of \(Ban.Kind.allCases.map(\.rawValue).joined(separator: ", "))")
            }
            try request.run(AccessOperations.removeBans, [.init(kind: kind, who: request["who"])])
        },
    ]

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
            throw ControlError(.rejected, "\(name) is an RFC 3339 time or seconds since 1970")
        }
        return seconds
    }
}
