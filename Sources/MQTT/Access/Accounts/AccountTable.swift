import FoundationEssentials
import Synchronization

/// The dashboard users and API keys: in memory, and in one file of the data directory.
package final class AccountTable: AccessTable {
    package enum Change: Sendable {
        case add(Account)
        /// Fails if an administrator user exists.
        case addFirstAdministrator(Account)
        case update(Account.Kind, name: String, @Sendable (inout Account) -> Void)
        case remove(Account.Kind, name: String)
    }

    private typealias Accounts = [[UInt8]: Account]

    package static let maxAccounts = 1000
    static let fileName = "accounts.json"

    private let path: String?
    private let accounts: Mutex<Accounts>
    private let administratorChanges = Atomic(0)

    /// - Parameter path: nil keeps them in memory only.
    package init(path: String?) throws(AccessFailure) {
        self.path = path
        var known: Accounts = [:]
        if let path, let bytes = try SecretFile.read(path) {
            do {
                for account in try JSONDecoder().decode([Account].self, from: Data(bytes)) {
                    known[Self.key(account.kind, account.name)] = account
                }
            } catch { throw AccessFailure("the file \(path) is damaged: it is not a list of accounts") }
        }
        accounts = Mutex(known)
    }

    package var isEmpty: Bool { accounts.withLock { $0.isEmpty } }

    /// Whether a user, not an API key, has the role administrator.
    package var hasAdministrator: Bool { accounts.withLock { Self.hasAdministrator($0) } }

    /// Rises with each change after which an administrator user exists, so it also reveals one that is gone again.
    package var changesWithAdministrator: Int { administratorChanges.load(ordering: .relaxed) }

    package func find(_ kind: Account.Kind, _ name: String) -> Account? {
        accounts.withLock { $0[Self.key(kind, name)] }
    }

    package func find(apiKey: String) -> Account? { accounts.withLock { $0 }.values.first { $0.key == apiKey } }

    /// The content of the file.
    package var exported: [UInt8] { Self.file(accounts.withLock { $0 }) }

    /// By name.
    package func list(_ kind: Account.Kind) -> [Account] {
        accounts.withLock { $0 }.values.filter { $0.kind == kind }.sorted { $0.name < $1.name }
    }

    @discardableResult
    package func apply(_ changes: [Change]) throws(AccessFailure) -> Int {
        try accounts.withLock { accounts throws(AccessFailure) in
            var changed = accounts
            for change in changes { _ = try Self.apply(change, to: &changed) }
            try write(changed)
            replace(&accounts, with: changed)
        }
        return changes.count
    }

    package func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow] {
        var accounts = accounts.withLock { $0 }
        return try changes.map { change throws(AccessFailure) in
            let key = try Self.apply(change, to: &accounts)
            return AccessRow(key: key, value: accounts[key].map(Self.encoded))
        }
    }

    package var rows: [AccessRow] {
        accounts.withLock { $0 }.map { AccessRow(key: $0, value: Self.encoded($1)) } + [AccessRow(key: [], value: [1])]
    }

    package func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure) {
        var known = replacesAll ? [:] : accounts.withLock { $0 }
        let unreadable = Self.read(rows) { row, _ throws(AccessFailure) in
            known[row.key] = nil
            guard let value = row.value else { return }
            do { known[row.key] = try JSONDecoder().decode(Account.self, from: Data(value)) } catch {
                throw AccessFailure("it is not an account")
            }
        }
        accounts.withLock { replace(&$0, with: known) }
        try Self.check(unreadable: unreadable, "accounts")
    }

    package func save() throws(AccessFailure) { try write(accounts.withLock { $0 }) }

    private func replace(_ accounts: inout Accounts, with new: Accounts) {
        accounts = new
        if Self.hasAdministrator(new) { administratorChanges.add(1, ordering: .relaxed) }
    }

    private static func hasAdministrator(_ accounts: Accounts) -> Bool {
        accounts.values.contains { $0.kind == .user && $0.role == .administrator }
    }

    private static func key(_ kind: Account.Kind, _ name: String) -> [UInt8] { "\(kind.rawValue) \(name)".bytes }

    /// - Returns: the key of the changed row.
    private static func apply(_ change: Change, to accounts: inout Accounts) throws(AccessFailure) -> [UInt8] {
        switch change {
        case .add(let account):
            let key = key(account.kind, account.name)
            guard accounts[key] == nil else {
                throw AccessFailure("the \(account.kind.noun) \"\(account.name)\" already exists", .alreadyExists)
            }
            guard accounts.count < maxAccounts else { throw AccessFailure("account limit (\(maxAccounts)) reached") }
            accounts[key] = account
            return key
        case .addFirstAdministrator(let account):
            guard !hasAdministrator(accounts) else {
                throw AccessFailure("an administrator already exists", .alreadyExists)
            }
            return try apply(.add(account), to: &accounts)
        case .update(let kind, let name, let update):
            var account = try existing(kind, name, in: accounts)
            update(&account)
            accounts[key(kind, name)] = account
            return key(kind, name)
        case .remove(let kind, let name):
            _ = try existing(kind, name, in: accounts)
            accounts[key(kind, name)] = nil
            return key(kind, name)
        }
    }

    private static func existing(
        _ kind: Account.Kind, _ name: String, in accounts: Accounts
    ) throws(AccessFailure) -> Account {
        guard let account = accounts[key(kind, name)] else {
            throw AccessFailure("there is no \(kind.noun) \"\(name)\"", .notFound)
        }
        return account
    }

    private func write(_ accounts: Accounts) throws(AccessFailure) {
        if let path { try SecretFile.replace(path, with: Self.file(accounts)) }
    }

    private static func file(_ accounts: Accounts) -> [UInt8] {
        encoded(accounts.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value))
    }

    private static func encoded(_ value: some Encodable) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        do { return Array(try encoder.encode(value)) } catch {
            preconditionFailure("An account holds only strings, integers and flags.")
        }
    }
}
