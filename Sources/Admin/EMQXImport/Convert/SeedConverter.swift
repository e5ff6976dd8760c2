import Buffers
import Access
import EMQXSyntax
import JSONTree

/// Converts the built-in users and access rules of a data export into the files of the key `seed`.
struct SeedConverter {
    /// EMQX's name of the node's own chain. A listener's has the listener's id.
    static let globalGroup = "mqtt:global"

    let context: ImportContext

    /// - Parameter owner: the chain that has the built-in authenticator, and its settings.
    func addUsers(of table: MnesiaTable, owner: ImportContext.BuiltInUsers?) throws {
        var changes: [UserStore.Change] = []
        var skipped: [String: Int] = [:]
        try table.forEachRow { row in
            let fields = Array(row)
            guard fields.count == 4, case .tuple(let key) = fields[0], key.count == 2, case .atom(let group) = key[0]
            else {
                throw table.malformedRow
            }
            guard let owner, group == owner.group else {
                return skipped["No imported authenticator has the users of \(group).", default: 0] += 1
            }
            guard case .string(let name) = key[1], !name.isEmpty, case .string(let text) = fields[1],
                case .string(let salt) = fields[2], let hash = owner.hashes.read(text, salt: salt)
            else {
                return skipped["Their hashes do not match the authenticator's password_hash_algorithm.", default: 0] +=
                    1
            }
            changes.append(.put(name, UserRecord(hash: hash, isSuperuser: fields[3] == .atom("true"))))
        }
        for (reason, count) in skipped.sorted(by: { $0.key < $1.key }) {
            context.report.add(
                MnesiaTable.users + ", other users", .leftOut, "\(count.counting("user")). \(reason)", at: nil)
        }
        guard !changes.isEmpty else { return }
        let store = try UserStore(path: nil)
        do { try store.apply(changes) } catch {
            throw ImportFailure(.inputLimit, "\(error)", hint: nil, file: table.file.path)
        }
        let note = context.addSeed("users", store.exported.encoded(pretty: true))
        let summary = "\(changes.count.counting("user")), with their password hashes."
        context.report.add(MnesiaTable.users, .imported, "\(summary) \(note)", at: nil)
    }

    func addRules(of table: MnesiaTable) throws {
        var changes: [BuiltInRules.Change] = []
        try table.forEachRow { row in
            guard row.count == 2, let subject = row.first.flatMap(Self.subject), case .list(let terms)? = row.last
            else {
                throw table.malformedRow
            }
            let list = Draft("\(MnesiaTable.accessRules): \(subject.name)", nil, context)
            let converted = AccessListConverter(draft: list).convert(terms.map { (Self.listRule($0), table.place) })
            guard list.blockers.isEmpty else { throw table.malformedRow }
            if list.hasNotes { list.accept() }
            let rules = try converted.map {
                try SubmittedRule(SubmittedRule.expandingOmissions(AccessFile.json(ofRule: $0.node) ?? .null))
            }
            if !rules.isEmpty { changes.append(.replace(rules, subject)) }
        }
        guard !changes.isEmpty else { return }
        let store = try BuiltInRules(path: nil)
        try store.apply(changes)
        let note = context.addSeed("acl", store.exported.encoded(pretty: true))
        context.report.add(MnesiaTable.accessRules, .imported, "\(store.count.counting("rule")). \(note)", at: nil)
    }

    private static func subject(_ key: ErlangTerm) -> BuiltInRules.Subject? {
        if key == .atom("0") { return .all }
        guard case .tuple(let pair) = key, pair.count == 2, case .string(let name) = pair[1] else { return nil }
        return pair[0] == .atom("1") ? .username(name) : pair[0] == .atom("2") ? .clientID(name) : nil
    }

    /// A row has `{Permission, Action, Topic}`, or from EMQX 5.8.5 on also `{Permission, Who, Action, Topic}`.
    private static func listRule(_ term: ErlangTerm) -> ErlangTerm {
        guard case .tuple(var parts) = term, parts.count == 3 else { return term }
        parts.insert(.atom("all"), at: 1)
        return .tuple(parts)
    }
}
