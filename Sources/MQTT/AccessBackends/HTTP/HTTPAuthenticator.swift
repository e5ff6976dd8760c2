import Access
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
            _ = try HTTPRequestTemplate(http, allowed: AccessTemplate.credentials)
        }

        /// A service that gets both names is taken to verify only the user name.
        var verifiedNames: VerifiedNames {
            let sent = http.placeholders
            return VerifiedNames(
                clientID: sent.contains(.clientID) && !sent.contains(.username), username: sent.contains(.username),
                setting: sent.contains(.username) ? nil : "${NAME} in the authenticator's request")
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            try HTTPAuthenticator(http, resources)
        }
    }

    private struct InvalidField: Error, CustomStringConvertible {
        let cause: AccessFailure

        var description: String { "its response has an invalid field: \(cause)" }
    }

    let isRemote = true
    private let service: HTTPAccessService

    private init(_ settings: HTTPAccessSettings, _ resources: AccessResources) throws(AccessFailure) {
        service = try HTTPAccessService(
            settings, name: "authentication", allowed: AccessTemplate.credentials,
            failure: "The HTTP authenticator did not respond.",
            undecided: "The HTTP authenticator gave no decision; the client is refused.", resources)
    }

    var problem: String? { service.problem }
    var clientCertificateFile: String? { service.clientCertificateFile }
    func stop() { service.stop() }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        service.ask(
            about: request.clientID, at: request.peerHost, request.value, read: { try Self.step($0, request) },
            { reply in
                switch reply {
                case .decided(let step): done(step)
                case .unusable(_, let error) where error is InvalidField: done(.deny(.notAuthorized))
                case .unusable(_, let error) where error is HTTPRequestQueue.Answer.UnknownResult:
                    done(.deny(.rejected))
                case .unusable, .none: done(.deny(.unavailable))
                case .unaskable: done(.deny(.rejected))
                }
            })
    }

    private static func step(_ answer: HTTPRequestQueue.Answer, _ request: AuthenticationRequest) throws
        -> AuthenticationStep
    {
        let (verdict, fields) = try answer.verdict()
        switch verdict {
        case .allow: return try allow(fields)
        case .ignore: return .ignore(sawCredentials: request.username != nil || request.password != nil)
        case .deny: return .deny(.rejected)
        }
    }

    private static func allow(_ json: JSONValue) throws -> AuthenticationStep {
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
        } catch { throw InvalidField(cause: error) }
    }
}
