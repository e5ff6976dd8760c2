import Access
import EMQXSyntax

/// Finds the role that allows an account of EMQX no more than it had. [EMQX emqx_dashboard_rbac, emqx_api_key_scopes]
enum AccountRights {
    /// The keys of a record's `extra` that restrict nothing, or only for the minutes after failed logins.
    private static let harmless: Set = [
        "desc", "role", "scopes", "password_ts", "login_lock", "mfa_pending", "sso_code",
    ]
    /// Keys that restrict nothing with these values.
    private static let harmlessValues = [
        "namespace": "global", "mfa_state": "disabled", "admin_override": "mfa_exempted",
    ]
    /// The scopes of what Sluice's viewers may read.
    private static let readScopes: Set = [
        "connections", "data_integration", "access_control", "monitoring", "cluster_operations", "system", "audit",
    ]

    /// - Returns: also whether the account's scopes have left it a lesser role than its own.
    /// - Throws: the restriction that no role has.
    static func role(_ written: ErlangTerm?, of kind: Account.Kind, extra: [String: ErlangTerm]) throws(AccessFailure)
        -> (role: Role, isNarrowed: Bool)
    {
        for (key, value) in extra.sorted(by: { $0.key < $1.key }) {
            if harmless.contains(key) || value == .atom("undefined") { continue }
            if harmlessValues[key].map(ErlangTerm.atom) == value { continue }
            let isFactor = key == "mfa_state" || key == "admin_override"
            throw AccessFailure(
                isFactor ? "EMQX also asks for a second factor" : "Sluice cannot restrict it by its \(key)")
        }
        // The records of versions without roles.
        let hasNone = [nil, .atom("undefined"), .list([])].contains(written)
        guard let role = hasNone ? .administrator : written?.text.flatMap(Role.init),
            kind == .apiKey || role != .publisher
        else { throw AccessFailure("Sluice has no role \"\(written?.text ?? "")\"") }
        guard let scopes = extra["scopes"], scopes != .atom("undefined"), role != .publisher else {
            return (role, false)
        }
        let granted = Set(scopes.items?.compactMap(\.text) ?? [])
        let candidates: [Role] = role == .viewer ? [role] : [role, .viewer] + (kind == .apiKey ? [.publisher] : [])
        guard let found = candidates.first(where: { granted.isSuperset(of: self.scopes(of: $0, kind)) }) else {
            throw AccessFailure("Sluice cannot restrict it to its scopes")
        }
        return (found, found != role)
    }

    private static func scopes(of role: Role, _ kind: Account.Kind) -> Set<String> {
        switch role {
        case .publisher: ["publish"]
        case .viewer: readScopes
        case .administrator:
            readScopes.union(["publish"] + (kind == .user ? ["user_management", "api_key_management"] : []))
        }
    }
}
