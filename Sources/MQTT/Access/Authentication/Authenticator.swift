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

    package func value(of placeholder: AccessTemplate.Placeholder) -> [UInt8]? {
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

/// Why a login is refused. The log output has the raw value; the client learns only a reason code.
package enum AuthenticationRefusal: String, Sendable {
    case noCredentials = "no_credentials"
    case unknownUser = "unknown_user"
    case badCredentials = "wrong_password"
    /// It is malformed or has a wrong signature, or its claims do not match.
    case invalidToken = "invalid_token"
    /// It has expired or is not valid yet.
    case expiredToken = "expired_token"
    /// A service has denied the client, or its SCRAM messages are not valid.
    case rejected
    /// The credentials are right, but the rights or the expiry that came with them are not valid.
    case notAuthorized = "invalid_grant"
    case unknownMethod = "unknown_method"
    /// The client has not completed its exchange of AUTH packets.
    case incomplete = "exchange_incomplete"
    case noCertificateName = "no_certificate_name"
    /// A name or attribute is too long, or not valid in the mountpoint.
    case invalidName = "invalid_name"
    case foreignSession = "session_of_another_user"
    case banned
    /// The listener has no authenticator, and must not be open.
    case noAuthenticator = "no_authenticator"
    /// A proxy has brought a client of another machine to a listener that is open only to this one.
    case remoteWithoutLogin = "remote_without_login"
    /// The client has no certificate, and the listener has no other way to authenticate it.
    case noCertificate = "no_certificate"
    case unavailable = "backend_unavailable"
    /// Too many clients are waiting.
    case busy

    /// The next step for the operator, where the cause may be the listener's configuration.
    var remedy: String? {
        switch self {
        case .remoteWithoutLogin: "add an authenticator, or set allow_anonymous: true"
        case .noCertificate:
            "give the client a certificate, add an authenticator, or set ssl_options.fail_if_no_peer_cert: false"
        default: nil
        }
    }
}

package enum AuthenticationStep: Sendable {
    /// Not one of mine: the next is asked.
    /// - Parameter sawCredentials: whether there was something to look at.
    case ignore(sawCredentials: Bool)
    case allow(Grant)
    case deny(AuthenticationRefusal)
}

/// One of the chain. Called on a thread that may compute for a while; `done` is called once, on any thread.
package protocol Authenticator: ChainMember {
    /// Whether it waits for somebody else, so that what follows it goes back to the threads that compute.
    var isRemote: Bool { get }
    /// Whether its clients log in with a JSON Web Token.
    var takesTokens: Bool { get }
    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void)
    /// Reads again what may have changed; on failure what was read before stays in force.
    /// - Returns: the users that it does not know any more, by their names in UTF-8.
    func reload() throws(AccessFailure) -> Set<[UInt8]>
}

extension Authenticator {
    package var isRemote: Bool { false }
    package var takesTokens: Bool { false }
    package func reload() throws(AccessFailure) -> Set<[UInt8]> { [] }
}
