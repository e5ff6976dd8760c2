import ConfigSchema

/// Asks an HTTP service what a client may do. [EMQX authz: http]
///
/// 204 allows; 200 with `{"result": "allow" | "deny" | "ignore"}` says more; anything else denies. Differs from EMQX:
/// there a failure is "ignore".
final class HTTPAuthorizer: RemoteAuthorizer {
    struct Options: SourceType {
        static let name = "http"

        let http: HTTPAccessSettings

        init(_ keys: KeySection) { http = HTTPAccessSettings(keys) }

        var files: [String] { http.tls.files }

        func check(readFile: (String) -> [UInt8]?) throws {
            _ = try HTTPRequestTemplate(http, allowed: Template.request)
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> AuthorizationSource {
            .remote(try HTTPAuthorizer(http, resources))
        }
    }

    let source = AccessSource.http
    let poolSize: Int
    private let service: HTTPAccessService

    private init(_ settings: HTTPAccessSettings, _ resources: AccessResources) throws(AccessFailure) {
        poolSize = settings.poolSize
        service = try HTTPAccessService(
            settings, name: "authorization", allowed: Template.request,
            failure: "The HTTP authorizer did not respond; access is denied.", resources)
    }

    var problem: String? { service.problem }
    var clientCertificateFile: String? { service.clientCertificateFile }
    func stop() { service.stop() }

    func authorize(
        _ access: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void
    ) {
        func value(_ placeholder: Template.Placeholder) -> [UInt8]? {
            switch placeholder {
            case .action: question.action.rawValue.bytes
            case .access: (question.action == .subscribe ? "1" : "2").bytes
            // No password is kept, and EMQX sends the placeholder as it is written.
            case .password: "${password}".bytes
            case .topic: question.topic
            case .qos: "\(question.qos)".bytes
            case .retain: "\(question.isRetained)".bytes
            case .protocolName: "mqtt".bytes
            default: access.value(of: placeholder)?.bytes
            }
        }
        service.ask(about: access.clientID, at: access.peerHost, value) { reply in
            switch reply {
            case .unaskable: done(.denies)
            case .none: done(.fails)
            case .answer(let answer): done(Self.opinion(answer))
            }
        }
    }

    private static func opinion(_ answer: HTTPRequestQueue.Answer) -> RemoteOpinion {
        switch answer.status {
        case 204: return .allows
        case 200:
            switch answer.fields?["result"]?.string {
            case "allow": return .allows
            case "ignore": return .none
            default: return .denies
            }
        case 408, 429, 500...: return .fails
        default: return .denies
        }
    }
}
