import Access
import Listeners
import MQTTCodec

/// Logs and counts a connection's refused login. Confined to its shard.
struct LoginRefusals {
    let log: RefusalLog
    let denials: Denials
    let access: AccessControl?
    let context: ShardContext

    /// - Parameter reason: the code that the client gets.
    func record(
        _ refusal: AuthenticationRefusal, reason: ReasonCode, _ packet: ConnectPacket, from connection: Connection
    ) {
        let listener = connection.listener.id
        var request = AuthenticationRequest(
            clientID: packet.clientID, username: packet.username ?? connection.authentication.enhanced?.claimedUsername,
            password: packet.password, peerHost: connection.endpoints.peerHost, listenerID: listener)
        // There, a lone user name is meant as a token, whatever it looks like.
        if let username = packet.username, packet.password?.isEmpty ?? true, connection.authentication.enhanced == nil,
            access?.login(on: listener)?.takesTokenAsUsername == true
        {
            request.username = JSONWebToken.mask
            if request.clientID == username { request.clientID = JSONWebToken.mask }
        }
        log.log(refusal, reason: reason.eventName, request, peer: connection.endpoints.peerName, now: context.now)
        var counted = Refusal(at: context.wall, peer: connection.endpoints.peerName, detail: refusal.rawValue)
        let names = request.shownNames
        counted.clientid = names.clientID.isEmpty ? nil : names.clientID
        // Viewers see these, and an unknown name may be a password in the wrong field.
        if refusal == .badCredentials { counted.username = names.username }
        denials.add(counted, .loginRefused, toListener: listener)
    }
}

extension AuthenticationRefusal {
    /// An unknown user is told the same as a known one with a wrong password.
    var reasonCode: ReasonCode {
        switch self {
        case .unknownUser, .badCredentials, .invalidToken, .expiredToken, .rejected: .badUserNameOrPassword
        case .noCredentials, .notAuthorized, .incomplete, .noCertificateName, .invalidName, .noAuthenticator,
            .remoteWithoutLogin, .noCertificate:
            .notAuthorized
        case .unknownMethod: .badAuthenticationMethod
        case .foreignSession: .clientIdentifierNotValid
        case .banned: .banned
        case .unavailable: .serverUnavailable
        case .busy: .serverBusy
        }
    }
}
