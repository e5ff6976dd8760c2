package import Access
import Buffers
import Listeners
import Synchronization
package import TLS

/// A listener as administration shows it.
package struct ListenerStatus: Sendable {
    /// `tcp:default`.
    package let id: String
    package let address: String
    /// Whether it takes connections.
    package let isRunning: Bool
    /// Why its socket could not be opened again.
    package let socketError: String?
    package let current: Int
    /// `.max` for any number, as the next.
    package let max: Int
    package let maxPerAddress: Int
    package let refused: Int
    /// Of these, those whose address had too many connections already.
    package let refusedByAddress: Int
    /// See ``ListenerContext/untrustedPeer``.
    package let untrustedPeer: String?
    /// Nil on a node without access control.
    package let login: ListenerLogin?
    package let clientsWithoutLogin: Int
    /// The earliest end of its certificates and their chains, in seconds since 1970; nil without TLS.
    package let certificateExpiresAt: Int64?
    /// The worst among its certificates and revocation lists.
    package let certificateProblem: CertificateProblem?
    /// Of connections before MQTT began, and of its clients' requests.
    package let refusals: [RefusalTally.Entry]

    init(
        _ context: ListenerContext, address: String, isRunning: Bool, login: ListenerLogin?, validities: [Validity],
        denials: RefusalTally
    ) {
        refusals = context.refusals.entries + denials.entries
        certificateExpiresAt = validities.filter { $0.kind == .certificate }.map(\.end).min()
        certificateProblem = CertificateProblem.all(in: validities, now: WallClock.microseconds / 1_000_000).first
        self.login = login
        clientsWithoutLogin = context.clientsWithoutLogin.load(ordering: .relaxed)
        id = context.id
        self.isRunning = isRunning
        self.address = address
        socketError = context.socketError.withLock { $0 }
        current = context.current
        max = context.maxConnections
        maxPerAddress = context.maxConnectionsPerAddress
        refused = context.refusedCount
        refusedByAddress = context.refusedByAddressCount
        untrustedPeer = context.untrustedPeer
    }
}
