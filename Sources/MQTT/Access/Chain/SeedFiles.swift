import ConfigSchema

/// The paths of the files that fill a new data directory. [ADR-0073]
package struct SeedFiles: Sendable {
    let users: String?
    let accessRules: String?
    let accounts: String?
    let bans: String?
    let chains: String?
    /// A rule file. The others have the format of the data directory.
    package let rules: String?

    /// Those that may hold passwords or their hashes.
    package var secret: [String] { [users, accounts, chains, rules].compactMap { $0 } }
    package var all: [String] { secret + [accessRules, bans].compactMap { $0 } }

    init(_ keys: KeySection) {
        func file(_ name: String, _ doc: String) -> String? {
            keys.declare(name, .nonEmptyString, emqx: .absent, doc: doc)
        }
        users = file("users", "A `users.json` with the built-in users.")
        accessRules = file("acl", "An `acl.json` with the built-in access rules.")
        accounts = file("accounts", "An `accounts.json` with the administrators and API keys.")
        bans = file("banned", "A `banned.json` with the bans.")
        chains = file("chains", "A `chains.json` with authenticators and authorizers that the API can edit.")
        rules = file(
            "rules", "A rule file with rules, actions, connectors, sources and transformations that the API can edit.")
    }
}
