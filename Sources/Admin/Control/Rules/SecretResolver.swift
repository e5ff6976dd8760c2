import Access
import ConfigSchema
import Membership
import RuleFiles

/// Finds the values of `${secret:NAME}` that belong to a state, and what uses them. [ADR-0064]
struct SecretResolver {
    /// This node's own table; nil outside a running node.
    let local: SecretTable?

    /// The state's own table comes first, because the local copy follows it on another queue. The local one counts on a
    /// standalone node, and until a new cluster has received it.
    func source(in state: MetaState) -> SecretSource {
        guard let local else { return .placeholders(except: [:]) }
        guard let rows = state.tables[.secrets]?.entries, rows[[]] != nil else {
            return .stored(local.secrets.mapValues(\.value))
        }
        var values: [String: String] = [:]
        for (name, row) in rows where !name.isEmpty {
            values[String(decoding: name, as: UTF8.self)] = StoredSecret(row: row)?.value
        }
        return .stored(values)
    }

    /// By secret, the active objects and the variables that refer to it.
    static func users(in state: MetaState) -> [String: [String]] {
        var users: [String: Set<String>] = [:]
        for (owner, bundle) in state.rules.bundles {
            let accepted = state.rules.accepted(of: owner)
            for use in SecretUse.all(in: SubmittedRuleFiles.sources(of: bundle, in: state))
            where use.id.map(accepted.contains) ?? !accepted.isEmpty {
                for name in use.secrets { users[name, default: []].insert(use.user) }
            }
        }
        return users.mapValues { $0.sorted() }
    }
}
