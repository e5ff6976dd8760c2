package import Access
import Listeners
import Synchronization

/// A listener as administration shows it.
package struct ListenerStatus: Sendable {
    /// `tcp:default`.
    package let id: String
    package let address: String
    /// Whether it takes connections.
    package let isRunning: Bool
    package let current: Int
    /// `.max` for any number, as the next.
    package let max: Int
    package let maxPerAddress: Int
    package let refused: Int
    /// Of these, those whose address had too many connections already.
    package let refusedByAddress: Int
    /// Nil on a node without access control.
    package let login: ListenerLogin?
    package let clientsWithoutLogin: Int

    init(_ context: ListenerContext, address: String, isRunning: Bool, login: ListenerLogin?) {
        self.login = login
        clientsWithoutLogin = context.clientsWithoutLogin.load(ordering: .relaxed)
        id = context.id
        self.isRunning = isRunning
        self.address = address
        current = context.current
        max = context.maxConnections
        maxPerAddress = context.maxConnectionsPerAddress
        refused = context.refusedCount
        refusedByAddress = context.refusedByAddressCount
    }
}
