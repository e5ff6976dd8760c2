package import Access
import Broker

/// Whether a listener of one node requires a login.
package struct LoginRecord: ControlMessage {
    package var state: ListenerLogin.State
    package var reason: ListenerLogin.Reason
    /// The ids of those that it asks, in order.
    package var authenticators: [String]
    /// Connected clients.
    package var clientsWithoutLogin: Int

    init?(_ listener: ListenerStatus) {
        guard let login = listener.login else { return nil }
        state = login.state
        reason = login.reason
        authenticators = login.authenticators.map(\.id)
        clientsWithoutLogin = listener.clientsWithoutLogin
    }
}
