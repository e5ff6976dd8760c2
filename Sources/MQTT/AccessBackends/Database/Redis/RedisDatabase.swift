import Access
import Buffers
import ConfigSchema
import JSONTree
import Redis

/// [EMQX authn: redis] [EMQX authz: redis]
extension RedisServer: Database {
    typealias Query = RedisLookup

    static let source = AccessSource.redis
    static let title = "Redis"
    static let onlyAllows = true

    func connect(deadline: Int64, keepsWaiting: () -> Bool) throws(DatabaseError) -> RedisConnection {
        do { return try RedisConnection(self, deadline: deadline) } catch { throw DatabaseError(error) }
    }
}

/// Reads one hash. A user's fields are a row. For rules, each field is a topic, and its value says what is allowed there.
struct RedisLookup: DatabaseQuery {
    private static let legacyActions = ["1": "subscribe", "2": "publish", "3": "all"]

    private let name: [UInt8]
    /// The key, and the fields.
    private let arguments: [AccessTemplate]
    /// The fields of a login; nil for rules.
    private let columns: [String]?
    private let hasLegacyRows: Bool

    static func declare(_ keys: KeySection, for purpose: QueryPurpose) -> QueryText {
        let doc =
            purpose == .login
            ? "`HMGET` or `HGET`, a key, and `password_hash` or `password`; `salt` and `is_superuser` are optional."
            : "`HGETALL` and a key. A field is a topic, and its value `publish`, `subscribe`, `all` or a JSON rule."
        let command: String = keys.declare("cmd", .nonEmptyString, .required, doc: doc)
        guard purpose == .rules else { return QueryText(key: "cmd", text: command, purpose: purpose) }
        let mode: String = keys.declare(
            "compatibility_mode", .choice("disabled", "v4"), default: "disabled", emqx: .absent,
            doc: "`v4` reads EMQX 4's rules: the values 1, 2 and 3, and `%u` and `%c` in `cmd` and in topics.")
        let isLegacy = mode == "v4"
        return QueryText(
            key: "cmd", text: isLegacy ? LegacyPlaceholder.replacingNames(in: command) : command, purpose: purpose,
            hasLegacyRows: isLegacy)
    }

    init(_ text: QueryText) throws(AccessFailure) {
        let words = try RedisCommandLine.words(of: text)
        let command = words.first?.uppercased() ?? ""
        let fields = Array(words.dropFirst(2))
        if text.purpose == .login {
            try Self.checkLogin(command, fields, text)
        } else if command == "HGETALL"
            ? words.count != 2 : command != "HMGET" || fields.isEmpty || fields.count % 2 == 1
        {
            throw text.failure("write HGETALL and a key, as in HGETALL mqtt_acl:${username}")
        }
        try Self.checkPlaceholders(text)
        hasLegacyRows = text.hasLegacyRows
        name = command.bytes
        arguments = try words.dropFirst().map(text.template)
        columns = text.purpose == .login ? fields : nil
    }

    private static func checkPlaceholders(_ text: QueryText) throws(AccessFailure) {
        guard text.placeholders.isEmpty || text.hasLegacyRows,
            let legacy = LegacyPlaceholder.allCases.first(where: { text.text.contains($0.rawValue) })
        else { return }
        let hasMode = text.purpose == .rules && LegacyPlaceholder.names.contains(legacy)
        throw text.failure(legacy.advice + (hasMode ? ", or set compatibility_mode to v4" : ""))
    }

    private static func checkLogin(_ command: String, _ fields: [String], _ text: QueryText) throws(AccessFailure) {
        guard command == "HMGET" || command == "HGET" && fields.count == 1 else {
            throw text.failure(
                "write HMGET with a key and fields, or HGET with one field, as in HMGET mqtt_user:${username} password_hash salt"
            )
        }
        let known = QueryPurpose.login.columns
        if let unknown = fields.first(where: { !known.contains($0) }) {
            throw text.failure("the field \"\(unknown)\" is not one of \(known.joined(separator: ", "))")
        }
        guard fields.contains("password_hash") || fields.contains("password") else {
            throw text.failure("the field password_hash or password is missing")
        }
    }

    /// Differs from EMQX: a client that lacks a value has no key, where it would share `mqtt_user:` with all such clients.
    func parameters(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [[UInt8]]? {
        let lacksValue = arguments.flatMap(\.placeholders).contains { $0.isLacking(in: value($0)) }
        return lacksValue ? nil : arguments.map { $0.render(value) }
    }

    func place(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> String? {
        arguments.first.map { key in
            let shown = key.render { $0 == .password ? "${password}".bytes : value($0) }
            return "the key \"\(String(decoding: shown, as: UTF8.self).bounded)\""
        }
    }

    /// Runs the command, since only that shows a missing permission. The key is nobody's, so its type does not matter.
    func validate(on connection: RedisConnection, deadline: Int64) throws(DatabaseError) {
        do {
            _ = try connection.strings(of: [name] + arguments.map { $0.render { _ in nil } }, deadline: deadline)
        } catch { if error.kind != .data { throw DatabaseError(error) } }
    }

    func rows(_ parameters: [[UInt8]], on connection: RedisConnection, deadline: Int64, lines: LogThrottle)
        throws(DatabaseError) -> [DatabaseRow]
    {
        let reply: [[UInt8]?]
        do { reply = try connection.strings(of: [name] + parameters, deadline: deadline) } catch {
            throw DatabaseError(error)
        }
        let values = reply.map { $0.map { String(decoding: $0, as: UTF8.self) } }
        guard values.count == columns?.count ?? values.count / 2 * 2 else {
            throw DatabaseError(
                .statement, "the reply has \(values.count.counting("value")), which does not fit the command")
        }
        let names = columns ?? ["topic", "value"]
        return stride(from: 0, to: values.count, by: names.count).map { start in
            zip(names, values[start...]).reduce(into: DatabaseRow()) { $0[$1.0] = $1.1 }
        }.filter { !$0.isEmpty }
    }

    /// Differs from EMQX: there other keys of a JSON rule are ignored, so that `"permission": "deny"` allows.
    func rule(in row: DatabaseRow) throws(AccessRuleError) -> DatabaseRow {
        let value = row["value"] ?? ""
        let place = "the value of \"\((row["topic"] ?? "").bounded)\""
        var rule: DatabaseRow = ["permission": "allow"]
        rule["topic"] = row["topic"].map {
            hasLegacyRows && !$0.hasPrefix("eq ") ? LegacyPlaceholder.replacingNames(in: $0) : $0
        }
        if let action = Self.legacyActions[value] {
            guard hasLegacyRows else {
                throw AccessRuleError("\(place) is EMQX 4's \(value); write \(action), or set compatibility_mode to v4")
            }
            return rule.merging(["action": action]) { $1 }
        }
        if ["publish", "subscribe", "all"].contains(value) { return rule.merging(["action": value]) { $1 } }
        guard let members = JSONValue(value.bytes)?.members else {
            throw AccessRuleError("\(place) must be publish, subscribe, all or a JSON object")
        }
        for (key, member) in members where member != .null {
            guard ["action", "qos", "retain"].contains(key) || key == "permission" && member == "allow" else {
                throw AccessRuleError("\(place) has \"\(key.bounded)\"; a rule only allows, by action, qos and retain")
            }
            let items = key == "qos" ? member.items ?? [member] : [member]
            rule[key] = items.map { $0.string ?? $0.text }.joined(separator: ",")
        }
        return rule
    }
}

extension DatabaseError {
    fileprivate init(_ error: RedisError) {
        let kind: Kind =
            switch error.kind {
            case .connection: error.isConnectionLimit ? .connectionLimit : .connection
            case .timeout: .timeout
            case .data: .data
            case .command: .statement
            }
        self.init(kind, error.description)
    }
}
