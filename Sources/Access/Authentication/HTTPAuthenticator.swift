import ConfigSchema
import JSONTree

/// Asks an HTTP service who a client is. [EMQX authn: http]
///
/// 204 accepts the client. The body of a 200, JSON or a form, has `result` (`allow`, `deny` or `ignore`) and may have
/// `is_superuser`, `acl`, `client_attrs` and `expire_at`. Any other answer, or a timeout, rejects the client. Differs from EMQX: there it
/// is "ignore".
final class HTTPAuthenticator: Authenticator {
    struct Options: AuthenticatorType {
        static let mechanism = "password_based"
        static let backend: String? = "http"
        static let grantsRules = true

        let http: HTTPAccessSettings

        init(_ keys: KeySection) { http = HTTPAccessSettings(keys) }

        var files: [String] { http.tls.files }

        func check(readFile: (String) -> [UInt8]?) throws {
            _ = try HTTPRequestTemplate(http, allowed: Template.credentials)
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            try HTTPAuthenticator(http, resources)
        }
    }

    let isRemote = true
    private let service: HTTPAccessService
    private let lines: LogThrottle

    private init(_ settings: HTTPAccessSettings, _ resources: AccessResources) throws(AccessFailure) {
        service = try HTTPAccessService(
            settings, name: "authentication", allowed: Template.credentials,
            failure: "The HTTP authenticator did not respond.", resources)
        lines = resources.lines
    }

    var problem: String? { service.problem }
    var clientCertificateFile: String? { service.clientCertificateFile }
    func stop() { service.stop() }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        service.ask(about: request.clientID, at: request.peerHost, request.value) { [self] reply in
            switch reply {
            case .answer(let answer): done(step(answer, request))
            case .none: done(.deny(.unavailable))
            case .unaskable: done(.deny(.rejected))
            }
        }
    }

    private func step(_ answer: HTTPRequestQueue.Answer, _ request: AuthenticationRequest) -> AuthenticationStep {
        if answer.status == 204 { return .allow(Grant()) }
        if answer.status == 401 || answer.status == 403 { return .deny(.rejected) }
        guard answer.status == 200, let json = answer.fields, let result = json["result"]?.string else {
            lines.warning(
                "The HTTP authenticator's response is invalid.",
                metadata: ["client.id": "\(request.clientID.escaped)", "http.status": "\(answer.status)"])
            return .deny(.unavailable)
        }
        switch result {
        case "allow": return allow(json, request)
        case "ignore": return .ignore(sawCredentials: request.username != nil || request.password != nil)
        default: return .deny(.rejected)
        }
    }

    private func allow(_ json: JSONValue, _ request: AuthenticationRequest) -> AuthenticationStep {
        // Many frameworks write an unset field as null.
        let json = JSONValue.object((json.members ?? [:]).filter { $0.value != .null })
        do throws(AccessFailure) {
            var grant = try Grant(json, aclName: "acl")
            if let time = json["expire_at"] {
                let expiry = try Expiry("expire_at", seconds: time.seconds, disconnects: true)
                guard expiry.seconds > unixSeconds() else { return .deny(.notAuthorized) }
                grant.expiry = expiry
            }
            return .allow(grant)
        } catch {
            lines.warning(
                "The HTTP authenticator's response has an invalid field.",
                metadata: ["client.id": "\(request.clientID.escaped)", "error": "\(error.description.escaped)"])
            return .deny(.notAuthorized)
        }
    }
}
