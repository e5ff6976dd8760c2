import Cryptography

/// Lets its holder create the first administrator. It is valid for a day, and until an administrator user has existed.
package struct SetupToken: Sendable {
    package let text = Account.randomHex(bytes: 24)
    private let expiry = ContinuousClock.now + .seconds(86_400)
    private let accounts: AccountTable
    private let knownChanges: Int

    /// Nil if an administrator user exists.
    package init?(for accounts: AccountTable) {
        self.accounts = accounts
        knownChanges = accounts.changesWithAdministrator
        guard !accounts.hasAdministrator else { return nil }
    }

    package var isValid: Bool { ContinuousClock.now < expiry && accounts.changesWithAdministrator == knownChanges }

    package func accepts(_ candidate: String) -> Bool { ConstantTime.equal(candidate.bytes, text.bytes) && isValid }
}
