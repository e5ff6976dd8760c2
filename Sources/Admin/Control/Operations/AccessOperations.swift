package import Access
import Broker
import Buffers
import FoundationEssentials
package import JSONTree

/// The built-in users, access rules and bans of MQTT clients. All nodes of a cluster have the same.
package enum AccessOperations {
    package struct User: ControlMessage {
        package var userId: String
        package var isSuperuser: Bool
    }

    package struct UserRequest: ControlMessage {
        package var userId: String
        package var password: String?
        package var isSuperuser: Bool?
        /// Whether to store a SCRAM verifier.
        package var scram: Bool?

        package init(userId: String, password: String? = nil, isSuperuser: Bool? = nil, scram: Bool? = nil) {
            self.userId = userId
            self.password = password
            self.isSuperuser = isSuperuser
            self.scram = scram
        }
    }

    package struct ImportRequest: ControlMessage {
        /// The file, in base64.
        package var content: String
        /// Whether it holds passwords instead of hashes.
        package var plain: Bool?
        /// Whether existing users get the file's passwords instead of being skipped.
        package var replace: Bool?
        /// Whether passwords are hashed for SCRAM.
        package var scram: Bool?

        package init(content: String, plain: Bool? = nil, replace: Bool? = nil, scram: Bool? = nil) {
            self.scram = scram
            self.content = content
            self.plain = plain
            self.replace = replace
        }
    }

    package struct Imported: ControlMessage {
        package var added: Int
        package var skipped: Int
        /// Only with `replace`.
        package var replaced: Int?
    }

    /// `kind` is `clientid`, `username` or `all`.
    package struct RuleList: ControlMessage {
        package var kind: String
        package var name: String = ""
        package var rules: [JSONValue] = []
        /// Only in responses, and only if there are any.
        package var warnings: [IdentityWarning]?

        package init(kind: String, name: String = "", rules: [JSONValue] = []) {
            self.kind = kind
            self.name = name
            self.rules = rules
        }
    }

    package enum RuleMode: String, ControlMessage, CaseIterable { case append, create, replace, remove }

    package struct RuleChange: ControlMessage {
        package var mode: RuleMode
        package var lists: [RuleList]

        package init(mode: RuleMode, lists: [RuleList]) {
            self.mode = mode
            self.lists = lists
        }
    }

    package struct RulesChanged: ControlMessage {
        package var result = "ok"
        /// Why the change does less or more than its rules say.
        package var note: String?
        /// Of the rules that were added; nil for none.
        package var warnings: [IdentityWarning]?
        /// Earlier rules of the other permission that overlap a single added rule, with the next step; nil for none.
        package var overlaps: [String]?
    }

    package struct RulePosition: ControlMessage {
        package var kind: String
        package var name: String
        /// From 1.
        package var number: Int

        package init(kind: String, name: String, number: Int) {
            self.kind = kind
            self.name = name
            self.number = number
        }
    }

    /// Times are seconds since 1970.
    package struct BanRecord: ControlMessage {
        package var kind: Ban.Kind
        package var who: String
        package var by: String?
        package var reason: String?
        package var at: Int64?
        /// Nil for no end.
        package var until: Int64?

        package init(
            kind: Ban.Kind, who: String, by: String? = nil, reason: String? = nil, at: Int64? = nil, until: Int64? = nil
        ) {
            self.kind = kind
            self.who = who
            self.by = by
            self.reason = reason
            self.at = at
            self.until = until
        }
    }

    package struct BanRequest: ControlMessage {
        package var ban: BanRecord
        /// Whether to replace an existing ban instead of failing.
        package var replace: Bool
        /// How long it lasts by the cluster time. It overrides the ban's `until`.
        package var seconds: Int64?

        package init(ban: BanRecord, replace: Bool, seconds: Int64? = nil) {
            self.seconds = seconds
            self.ban = ban
            self.replace = replace
        }
    }

    static let all: [any AnyControlOperation] = [
        reload, users, user, addUser, updateUser, removeUser, importUsers, exportUsers, rules, changeRules,
        prependRules, removeRule, clearRules, reviewRules,
        warnings, bans,
        addBan, removeBans,
    ]

    package static let reload = ControlOperation<Empty, Done>.change("access.reload") { plane, _, _ in
        let problems = plane.reloadCredentials() + plane.node.reloadCertificates()
        guard problems.isEmpty else {
            throw ControlError(.rejected, "the previous content stays active:\n" + problems.joined(separator: "\n"))
        }
        switch plane.settings.pending {
        case .broken(let reason):
            throw ControlError(
                .rejected,
                "the files were read, but the configuration file has errors: \(reason)\nNext: sluice config show")
        case .keys(let keys):
            let changed = keys.filter { ["authentication", "authorization"].contains($0) }
            guard !changed.isEmpty else { return Done() }
            throw ControlError(
                .rejected,
                "the files were read, but the configuration file has also changed in \(changed.joined(separator: " and "))\n"
                    + "Next: restart the node; that file is read only at startup")
        }
    }

    // MARK: Users

    package static let users = ControlOperation<Empty, [User]>.query("users.list") { plane, _, _ in
        plane.access.access.users.list.map { User(userId: $0.id, isSuperuser: $0.isSuperuser) }
    }.unredacted

    package static let user = ControlOperation<Target, User>.query("users.show") { plane, _, target in
        guard let record = plane.access.access.users.find(target.id) else {
            throw ControlError(.notFound, "there is no user \"\(target.id)\"")
        }
        return User(userId: target.id, isSuperuser: record.isSuperuser)
    }.unredacted

    package static let addUser = ControlOperation<UserRequest, Done>.change("users.add", audit: \.userId) {
        plane, _, request in
        guard let hash = try hash(request, plane) else { throw ControlError(.invalid, "the password is missing") }
        try plane.access.change([.add(request.userId, UserRecord(hash: hash, isSuperuser: request.isSuperuser == true))]
        )
        return Done(
            note: plane.access.access.asksUsers
                ? nil : "it has no effect: no authenticator has the backend built_in_database")
    }

    package static let updateUser = ControlOperation<UserRequest, Done>.change("users.update", audit: \.userId) {
        plane, _, request in
        try plane.access.change([
            .update(request.userId, password: hash(request, plane), isSuperuser: request.isSuperuser)
        ])
        return Done()
    }

    /// Also ends the user's sessions.
    package static let removeUser = ControlOperation<Target, Done>.change("users.del", audit: \.id) { plane, _, user in
        try plane.access.change([.remove(user.id)])
        return Done()
    }

    package static let importUsers = ControlOperation<ImportRequest, Imported>.change("users.import") {
        plane, _, request in
        guard let bytes = Data(base64Encoded: request.content).map(Array.init) else {
            throw ControlError(.invalid, "the content is not valid base64")
        }
        let access = plane.access.access
        let algorithm = request.scram == true ? access.scramAlgorithm : access.passwordAlgorithm
        let users = try UserFile.parse(
            bytes, content: request.plain == true ? .plain(algorithm) : .hash(access.importAlgorithm))
        guard request.replace != true else {
            let existing = users.count { access.users.find($0.id) != nil }
            try plane.access.change(users.map { .put($0.id, $0.user) })
            return Imported(added: users.count - existing, skipped: 0, replaced: existing)
        }
        let added = try plane.access.change(users.map { .addMissing($0.id, $0.user) })
        return Imported(added: added, skipped: users.count - added)
    }

    /// With the hashes of their passwords.
    package static let exportUsers = ControlOperation<Empty, JSONValue>.query("users.export", .administer) {
        plane, _, _ in
        plane.access.access.users.exported
    }

    private static func hash(_ request: UserRequest, _ plane: ControlPlane) throws(ControlError) -> PasswordHash? {
        guard let password = request.password else { return nil }
        guard !password.isEmpty else { throw ControlError(.invalid, "the password is empty") }
        let access = plane.access.access
        guard
            let hash = (request.scram == true ? access.scramAlgorithm : access.passwordAlgorithm).hash(
                Array(password.utf8))
        else {
            throw ControlError(.rejected, "the configured algorithm cannot hash this password")
        }
        return hash
    }

    // MARK: Access rules

    package static let rules = ControlOperation<Empty, [RuleList]>.query("acl.list") { plane, _, _ in
        let access = plane.access.access
        let check = access.identityCheck
        return access.rules.list.map { subject, rules in
            var list = RuleList(kind: subject.kind, name: subject.value, rules: rules)
            list.warnings = check.warnings(access.rules, for: subject).nilIfEmpty
            return list
        }
    }.unredacted

    /// The warnings that rules would have, without storing them.
    package static let reviewRules = ControlOperation<RuleList, [IdentityWarning]>.query("acl.review", .administer) {
        plane, _, list in
        plane.access.access.identityCheck.warnings(drafts: list.rules, for: try subject(of: list))
    }

    /// Of all enabled sources.
    package static let warnings = ControlOperation<Empty, [IdentityWarning]>.query("acl.warnings") { plane, _, _ in
        plane.access.access.identityWarnings()
    }.unredacted

    package static let changeRules = ControlOperation<RuleChange, RulesChanged>.change(
        "acl.change", audit: { "\($0.mode) " + $0.lists.map { "\($0.kind) \($0.name)" }.joined(separator: ", ") }
    ) { plane, _, request in
        let changes = try request.lists.flatMap { list -> [BuiltInRules.Change] in
            let subject = try subject(of: list)
            let rules = try submitted(list)
            try plane.access.access.verifyNames(in: list.rules, for: subject, replacesList: request.mode != .append)
            return switch request.mode {
            case .append: rules.map { .add($0, subject) }
            case .create: [.create(rules, subject)]
            case .replace: [.replace(rules, subject)]
            case .remove: [.remove(subject)]
            }
        }
        try plane.access.change(rules: changes)
        guard request.mode != .remove else { return RulesChanged() }
        return try activate(request.lists, areFirst: false, plane)
    }

    package static let prependRules = ControlOperation<RuleList, RulesChanged>.change(
        "acl.prepend", audit: { "\($0.kind) \($0.name)" }
    ) { plane, _, list in
        let rules = try submitted(list)
        try plane.access.access.verifyNames(in: list.rules, for: subject(of: list), replacesList: false)
        try plane.access.editRules(of: subject(of: list)) { $0 = rules + $0 }
        return try activate([list], areFirst: true, plane)
    }

    package static let removeRule = ControlOperation<RulePosition, Done>.change(
        "acl.remove_rule", audit: { "rule \($0.number) of \($0.kind) \($0.name)" }
    ) { plane, _, rule in
        let subject = try subject(of: RuleList(kind: rule.kind, name: rule.name))
        try plane.access.editRules(of: subject) { rules throws(AccessFailure) in
            guard rule.number >= 1, rule.number <= rules.count else {
                throw AccessFailure(
                    "there is no rule \(rule.number) for \(subject.name)\nNext: sluice ctl acl list", .notFound)
            }
            rules.remove(at: rule.number - 1)
        }
        return Done()
    }

    package static let clearRules = ControlOperation<Empty, Done>.change("acl.clear") { plane, _, _ in
        try plane.access.clearRules()
        return Done()
    }

    /// Gives added rules their source if they lack one, and reviews them. The rules come first, so that the new source
    /// ends no subscription that they allow.
    /// - Parameter areFirst: whether the added rules begin their lists, instead of ending them.
    private static func activate(_ added: [RuleList], areFirst: Bool, _ plane: ControlPlane) throws -> RulesChanged {
        let access = plane.access.access
        guard added.contains(where: { !$0.rules.isEmpty }) else { return RulesChanged() }
        let activation = access.addingBuiltInSource
        if let activation { try plane.access.change(chains: activation) }
        let check = access.identityCheck
        var (warnings, overlaps) = ([IdentityWarning](), [String]())
        for list in added {
            let subject = try subject(of: list)
            let earlierCount = areFirst ? 0 : max(0, access.rules.rules(for: subject).count - list.rules.count)
            let numbers = earlierCount + 1..<earlierCount + 1 + list.rules.count
            warnings += check.warnings(access.rules, for: subject).filter { numbers.contains($0.rule ?? 0) }
            if added.count == 1, list.rules.count == 1 {
                overlaps = RuleOverlap(list.rules[0]).warnings(at: earlierCount, of: subject, in: access.rules)
            }
        }
        var note: String?
        if !access.asksRules {
            note = "it has no effect: the source built_in_database is disabled"
        } else if access.authorizationChain.settings.deniesUnmatched {
            if activation != nil {
                note = "this has turned on the source built_in_database, and what no rule allows is denied"
            }
        } else if added.flatMap(\.rules).allSatisfy({ $0["permission"]?.string == "allow" }) {
            note = "a rule that allows restricts nothing, since authorization.no_match is allow"
        }
        return RulesChanged(
            note: note,
            warnings: warnings.nilIfEmpty, overlaps: overlaps.nilIfEmpty)
    }

    private static func submitted(_ list: RuleList) throws -> [SubmittedRule] {
        try list.rules.enumerated().map { index, rule throws -> SubmittedRule in
            do { return try SubmittedRule(rule) } catch { throw ControlError(.rejected, "rule \(index + 1): \(error)") }
        }
    }

    private static func subject(of list: RuleList) throws(ControlError) -> BuiltInRules.Subject {
        guard let subject = BuiltInRules.subject(list.kind, list.name) else {
            throw ControlError(.invalid, "rules apply to a named clientid or username, or to all")
        }
        return subject
    }

    // MARK: Bans

    package static let bans = ControlOperation<Empty, [BanRecord]>.query("banned.list") { plane, _, _ in
        plane.access.access.bans.list(now: Int64(plane.node.runtime.unixSeconds)).map(record)
    }.unredacted

    /// Also ends the matching sessions.
    package static let addBan = ControlOperation<BanRequest, BanRecord>.change(
        "banned.add", audit: { "\($0.ban.kind.rawValue) \($0.ban.who)" }
    ) { plane, caller, request in
        let (given, now) = (request.ban, Int64(plane.node.runtime.unixSeconds))
        let until = request.seconds.map { now + min($0, 1 << 37) } ?? given.until
        // The table removes the bans that have ended by a new ban's `at`.
        guard (0...now + 60).contains(given.at ?? now), (now..<1 << 37).contains(until ?? now) else {
            throw ControlError(.rejected, "until must be in the future, and at must not be")
        }
        let ban = Ban(
            kind: given.kind, who: given.who, by: given.by ?? caller.signature(local: "sluice ctl"),
            reason: given.reason ?? "",
            at: min(now, given.at ?? now), until: until)
        try plane.access.change(bans: [request.replace ? .add(ban) : .create(ban)])
        return record(ban)
    }

    package static let removeBans = ControlOperation<[BanRecord], Done>.change(
        "banned.del", audit: { $0.prefix(20).map { "\($0.kind.rawValue) \($0.who)" }.joined(separator: ", ") }
    ) { plane, _, bans in
        try plane.access.change(bans: bans.map { .remove($0.kind, $0.who) })
        return Done()
    }

    private static func record(_ ban: Ban) -> BanRecord {
        BanRecord(kind: ban.kind, who: ban.who, by: ban.by, reason: ban.reason, at: ban.at, until: ban.until)
    }
}

extension Array {
    fileprivate var nilIfEmpty: Self? { isEmpty ? nil : self }
}
