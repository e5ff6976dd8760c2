/// What a client brings to prove who it is.
package struct AuthenticationRequest: Sendable {
    package var clientID: String
    package var username: String?
    package var password: [UInt8]?
    package var peerHost: String
    package var peerPort: Int
    package var listenerID: String
    package var protocolName: String
    /// Of a client that TLS has verified.
    package var certificate: PeerCertificate?
    /// The user name is the certificate's and not the client's word. [EMQX peer_cert_as_username]
    package var isUsernameCertified: Bool
    package var attributes = ClientAttributes()

    package init(
        clientID: String, username: String?, password: [UInt8]?, peerHost: String = "", peerPort: Int = 0,
        listenerID: String = "", protocolName: String = "MQTT", certificate: PeerCertificate? = nil,
        isUsernameCertified: Bool = false
    ) {
        self.clientID = clientID
        self.username = username
        self.password = password
        self.peerHost = peerHost
        self.peerPort = peerPort
        self.listenerID = listenerID
        self.protocolName = protocolName
        self.certificate = certificate
        self.isUsernameCertified = isUsernameCertified
    }

    func value(of placeholder: Template.Placeholder) -> [UInt8]? {
        switch placeholder {
        case .clientID: clientID.bytes
        case .username: username?.bytes
        case .password: password
        case .peerHost: peerHost.bytes
        case .peerPort: "\(peerPort)".bytes
        case .commonName: certificate?.commonName?.bytes
        case .subject: certificate?.subject.bytes
        case .protocolName: protocolName.bytes
        case .listener: listenerID.bytes
        case .attribute(let name): attributes[name]?.bytes
        case .action, .access, .topic, .qos, .retain, .mountpoint: nil
        }
    }
}

/// Why a client is not let in.
package enum AuthenticationRefusal: Sendable, Equatable {
    /// Wrong or unknown user name or password, or a token that does not hold.
    case badCredentials
    case notAuthorized
    /// Whoever knows could not be asked.
    case unavailable
    /// Too many wait.
    case busy
}

enum AuthenticationStep: Sendable {
    /// Not one of mine: the next is asked.
    /// - Parameter sawCredentials: whether there was something to look at.
    case ignore(sawCredentials: Bool)
    case allow(Grant)
    case deny(AuthenticationRefusal)
}

/// One of the chain. Called on a thread that may compute for a while; `done` is called once, on any thread.
protocol Authenticator: ChainMember {
    /// Whether it waits for somebody else, so that what follows it goes back to the threads that compute.
    var isRemote: Bool { get }
    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void)
    /// Reads again what may have changed; on failure what was read before stays in force.
    /// - Returns: the users that it does not know any more, by their names in UTF-8.
    func reload() throws(AccessFailure) -> Set<[UInt8]>
}

extension Authenticator {
    var isRemote: Bool { false }
    func reload() throws(AccessFailure) -> Set<[UInt8]> { [] }
}
