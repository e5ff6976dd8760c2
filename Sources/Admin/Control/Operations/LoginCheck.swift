package import Access
import Broker
import Buffers
import ConfigSchema
import NodeConfig

/// Would this node accept a login, and which authenticator decides? No client connects, and nothing is counted.
package enum LoginCheck {
    package struct Request: ControlMessage {
        package var clientid: String?
        package var username: String?
        package var password: String?
        package var peerhost: String?
        /// Nil for the node's first.
        package var listener: String?
        /// An authenticator that is asked instead of the listener's. It is not stored.
        package var draft: ChainOperations.Draft?
    }

    package struct Result: ControlMessage {
        package var allowed: Bool
        /// Why it is refused, as the log output says it.
        package var reason: String?
        /// The listener has accepted it without asking an authenticator.
        package var isAnonymous = false
        package var isSuperuser = false
        /// The authenticators that were asked, in order.
        package var steps: [LoginExplanation.Step] = []
    }

    static let all: [any AnyControlOperation] = [check]

    /// Audited, because it tries a password and may send it to a service.
    package static let check = ControlOperation<Request, Result>.change(
        "access.check-login", audit: { $0.draft == nil ? String($0.listener?.prefix(200) ?? "") : "draft" }
    ) { plane, caller, request in
        let (access, configuration) = (plane.access.access, plane.settings.active)
        guard let listener = configuration.listeners.first(where: { $0.id == request.listener ?? $0.id }) else {
            throw ControlError(.notFound, "\(plane.nodeName) has no such listener\nNext: sluice ctl listeners")
        }
        var login = try login(request, listener: listener.id)
        for initializer in configuration.mqtt.attributeInitializers { initializer.apply(to: &login) { _ in nil } }
        guard let draft = request.draft else { return result(of: login, on: listener, plane) }
        let chain = try access.editor(of: .authentication).authenticationChain(
            of: draft.definition, replacing: draft.id, mayReadFiles: caller.hasHostAccess)
        return Result(LoginExplanation(login, chain))
    }

    private static func login(_ request: Request, listener: String) throws(ControlError) -> AuthenticationRequest {
        guard request.peerhost.map({ NetworkAddress($0) != nil }) ?? true else {
            throw ControlError(.rejected, "peerhost must be an IP address")
        }
        guard [request.clientid, request.username, request.password].allSatisfy({ $0?.utf8.count ?? 0 <= 65_535 })
        else { throw ControlError(.rejected, "clientid, username and password have at most 65,535 bytes each") }
        return AuthenticationRequest(
            clientID: request.clientid ?? "", username: request.username,
            password: request.password.map { Array($0.utf8) }, peerHost: request.peerhost ?? "", listenerID: listener)
    }

    /// In the order in which a CONNECT is checked.
    private static func result(of login: AuthenticationRequest, on listener: ListenerOptions, _ plane: ControlPlane)
        -> Result
    {
        let access = plane.access.access
        let now = Int64(plane.node.runtime.unixSeconds)
        if access.bans.isBanned(clientID: login.clientID, username: login.username, peerHost: login.peerHost, now: now)
        {
            return Result(refusal: .banned)
        }
        if listener.authentication == .quickDeny, login.username == nil, login.password == nil {
            return Result(refusal: .noCredentials)
        }
        if listener.authentication != .off, let chain = access.authenticationChain(on: listener.id) {
            return Result(LoginExplanation(login, chain))
        }
        let refusal = access.login(on: listener.id)?.refusalWithoutLogin(
            isRemote: NetworkAddress(login.peerHost)?.isLoopback == false, hasCertificate: false)
        return refusal.map { Result(refusal: $0) } ?? Result(allowed: true, isAnonymous: true)
    }
}

extension LoginCheck.Result {
    fileprivate init(refusal: AuthenticationRefusal) { self.init(allowed: false, reason: refusal.rawValue) }

    fileprivate init(_ explanation: LoginExplanation) {
        switch explanation.outcome {
        case .allowed(let client): self.init(allowed: true, isSuperuser: client.isSuperuser)
        case .refused(let refusal): self.init(refusal: refusal)
        }
        steps = explanation.steps
    }
}
