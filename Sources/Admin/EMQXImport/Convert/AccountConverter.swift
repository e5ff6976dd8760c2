import Buffers
import Access
import EMQXSyntax
import NodeConfig

/// Converts the dashboard users and API keys of a data export. [EMQX emqx_dashboard_admin, emqx_mgmt_auth]
struct AccountConverter {
    private let context: ImportContext
    /// Nil if the export has none.
    private(set) var users: [Account]?
    /// By their user names in HTTP; nil for one that is left out.
    private var keys: [String: Account?] = [:]

    private static let saltBytes = 4
    /// A key is checked with each request. EMQX uses one round.
    private static let maxKeyRounds = 1000

    init(_ context: ImportContext) throws {
        self.context = context
        let tables = context.input.tables
        let userRows = try tables[MnesiaTable.administrators]?.records([
            "username", "pwdhash", "description", "role", "extra",
        ])
        if let userRows, !userRows.isEmpty { users = userRows.compactMap(user) }
        let keyRows = try tables[MnesiaTable.keys]?.records([
            "name", "api_key", "api_secret_hash", "enable", "extra", "expired_at", "created_at",
        ])
        for (text, rows) in Dictionary(grouping: keyRows ?? [], by: { $0["api_key"]?.text ?? "" }).sorted(by: {
            $0.key < $1.key
        }) {
            let account = key(text, rows[0], isUnique: rows.count == 1)
            keys[text] = .some(account)
        }
    }

    /// Whether a key of `api_key.bootstrap_file`, which is always valid, would allow more than the export's.
    func restricts(_ fileKey: Account) -> Bool {
        guard let exported = fileKey.key.flatMap({ keys[$0] }) else { return false }
        return exported.map { !$0.isEnabled || $0.expiresAt != nil || $0.role != fileKey.role } ?? true
    }

    /// Adds the file of `seed.accounts`.
    /// - Parameter fileKeys: those of `api_key.bootstrap_file`, which EMQX has copied into its table.
    /// - Returns: whether there are accounts.
    func addSeed(without fileKeys: [Account]) throws -> Bool {
        let inFile = Set(fileKeys.compactMap(\.key))
        let stored = keys.filter { !inFile.contains($0.key) }.compactMap(\.value)
        let groups = [(MnesiaTable.administrators, users ?? [], "user"), (MnesiaTable.keys, stored, "key")]
            .filter { !$0.1.isEmpty }
        guard !groups.isEmpty else { return false }
        let table = try AccountTable(path: nil)
        for (object, accounts, _) in groups {
            do { try table.apply(accounts.map { .add($0) }) } catch {
                throw ImportFailure(.inputLimit, "\(error)", hint: "delete some, and export again", file: object)
            }
        }
        let note = context.addSeed("accounts", table.exported)
        for (object, accounts, noun) in groups {
            context.report.add(
                object, .imported, "\(accounts.count.counting(noun)), with the same credentials. \(note)", at: nil)
        }
        return true
    }

    private func user(_ row: [String: ErlangTerm]) -> Account? {
        let name = row["username"]?.text ?? row["username"]?.parts?.compactMap(\.text).joined(separator: ":") ?? ""
        let (object, advice) = ("\(MnesiaTable.administrators): \(name)", "Add the user with `sluice ctl admins add`.")
        let extra = row["extra"]?.members ?? [:]
        do throws(AccessFailure) {
            guard row["username"]?.text != nil else { throw AccessFailure("Sluice has no single sign-on") }
            guard context.input.configuration.at("dashboard.default_mfa")?.kind != .map || extra["mfa_state"] != nil
            else {
                throw AccessFailure("EMQX also asks for a second factor")
            }
            let hash = try Self.hash(row["pwdhash"])
            guard !hash.matches(Array(APISettings.publicPassword.utf8)) else {
                let note = "Its password is EMQX's public one, so it is not created. \(advice)"
                context.report.add(object, .changed, note, at: nil)
                return nil
            }
            return .imported(
                name, key: nil, hash: hash, role: try role(row["role"], of: .user, extra, object),
                description: row["description"]?.text ?? "", createdAt: unixSeconds())
        } catch {
            context.report.add(object, .leftOut, ["\(error).", advice], at: nil)
            return nil
        }
    }

    private func key(_ key: String, _ row: [String: ErlangTerm], isUnique: Bool) -> Account? {
        let name = row["name"]?.text ?? key
        let object = "\(MnesiaTable.keys): \(name)"
        // Before EMQX 5.4, the field is the description itself.
        let extra = row["extra"]?.members ?? [:]
        do throws(AccessFailure) {
            guard isUnique, !key.isEmpty else {
                throw AccessFailure("Its api_key is missing or not unique, so EMQX refuses it")
            }
            let hash = try Self.hash(row["api_secret_hash"])
            if case .pbkdf2(_, let rounds, _, _) = hash, rounds > Self.maxKeyRounds {
                throw AccessFailure("Its hash is too slow to check with each request")
            }
            var account = Account.imported(
                name, key: key, hash: hash, role: try role(extra["role"], of: .apiKey, extra, object),
                description: (extra["desc"] ?? row["extra"])?.text ?? "", createdAt: row["created_at"]?.seconds ?? 0)
            account.isEnabled = row["enable"] == .atom("true")
            let lasts = [.atom("infinity"), .atom("undefined")].contains(row["expired_at"])
            account.expiresAt = lasts ? nil : row["expired_at"]?.seconds ?? 0
            return account
        } catch {
            let advice = "To keep its credentials with a role of your choice, put them into api_key.bootstrap_file."
            context.report.add(object, .leftOut, ["\(error).", advice], at: nil)
            return nil
        }
    }

    private func role(_ written: ErlangTerm?, of kind: Account.Kind, _ extra: [String: ErlangTerm], _ object: String)
        throws(AccessFailure) -> Role
    {
        let (role, isNarrowed) = try AccountRights.role(written, of: kind, extra: extra)
        if isNarrowed {
            let note = "Sluice has no scopes, so it gets the role \(role.rawValue), which allows less than they do."
            context.report.add(object, .leftOut, note, at: nil)
        }
        return role
    }

    /// A salt and the SHA-256 of salt and secret, or since EMQX 6.4 PBKDF2 as `$1$rounds$salt$key`.
    private static func hash(_ stored: ErlangTerm?) throws(AccessFailure) -> PasswordHash {
        if let text = stored?.text, text.hasPrefix("$1$"),
            let hash = PasswordHash(text: "$pbkdf2-sha256$" + text.dropFirst(3))
        {
            return hash
        }
        guard let bytes = stored?.bytes, bytes.count == saltBytes + 32 else {
            throw AccessFailure("Its hash has an unknown format")
        }
        return .digest(.sha256, salt: Array(bytes[..<saltBytes]), position: .prefix, hash: Array(bytes[saltBytes...]))
    }
}
