import Buffers
import Synchronization

/// An enhanced authentication under way: AUTH packets go to and fro until the client has proved who it is.
///
/// One step at a time; the steps run on the threads that compute. [MQTT5 §4.12]
package final class AuthenticationExchange: Sendable {
    package enum Step: Sendable {
        /// To be sent to the client, which answers.
        case challenge([UInt8])
        /// The client is who it says; it gets the data as a proof of this side.
        case allowed(ClientAccess, data: [UInt8])
        case refused(AuthenticationRefusal)
    }

    private let authenticator: ScramAuthenticator
    private let request: AuthenticationRequest
    private let pool: WorkPool
    private let exchange: Mutex<ScramExchange>
    /// The user that the client has named in the exchange.
    private let claim = Mutex<(username: String, isKnown: Bool)?>(nil)

    init(_ authenticator: ScramAuthenticator, _ request: AuthenticationRequest, pool: WorkPool) {
        self.authenticator = authenticator
        self.request = request
        self.pool = pool
        let nonce = Base64.encode((0..<18).map { _ in UInt8.random(in: .min ... .max) })
        exchange = Mutex(ScramExchange(serverNonce: nonce))
    }

    /// Not verified; nil until the client has named a user.
    package var claimedUsername: String? { claim.withLock { $0?.username } }

    /// The client's Authentication Data.
    /// - Parameter done: called once, on any thread.
    package func proceed(_ data: [UInt8], _ done: @escaping @Sendable (Step) -> Void) {
        let isTaken = pool.submit(for: request.peerHost) { [self] in done(step(data)) }
        if !isTaken { done(.refused(.busy)) }
    }

    private func step(_ data: [UInt8]) -> Step {
        let answer = exchange.withLock { exchange in
            exchange.take(data) { username in
                let credentials = authenticator.credentials(of: username)
                claim.withLock { $0 = (username, !credentials.isDecoy) }
                return credentials
            }
        }
        switch answer {
        case .challenge(let challenge): return .challenge(challenge)
        case .failed:
            return .refused(claim.withLock { $0.map { $0.isKnown ? .badCredentials : .unknownUser } } ?? .rejected)
        case .proven(let username, let isSuperuser, let final):
            // A user name in CONNECT is a claim like the one that was proved: they may not differ.
            guard request.username.map({ $0.utf8.elementsEqual(username.utf8) }) ?? true else {
                return .refused(.rejected)
            }
            return .allowed(
                ClientAccess(
                    clientID: request.clientID, username: username, peerHost: request.peerHost,
                    listenerID: request.listenerID, certificate: request.certificate, isSuperuser: isSuperuser,
                    isLocalUser: true, owner: username, attributes: request.attributes), data: final)
        }
    }
}
