import Access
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
        var lookup: SourceLookup? { .request(http.placeholders) }

        func check(readFile: (String) -> [UInt8]?) throws {
            _ = try HTTPRequestTemplate(http, allowed: AccessTemplate.request)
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
            settings, name: "authorization", allowed: AccessTemplate.request,
            failure: "The HTTP authorizer did not respond; access is denied.",
            undecided: "The HTTP authorizer gave no decision; access is denied.", resources)
    }

    var problem: String? { service.problem }
    var clientCertificateFile: String? { service.clientCertificateFile }
    func stop() { service.stop() }

    func authorize(
        _ access: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (RemoteOpinion) -> Void
    ) {
        func value(_ placeholder: AccessTemplate.Placeholder) -> [UInt8]? {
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
        service.ask(
            about: access.clientID, at: access.peerHost, value, read: { try $0.verdict().verdict },
            { reply in
                switch reply {
                case .decided(.allow): done(.allows)
                case .decided(.ignore): done(.none)
                case .decided(.deny), .unaskable: done(.denies)
                case .unusable(let status, _): done(status == 408 || status == 429 || status >= 500 ? .fails : .denies)
                case .none: done(.fails)
                }
            })
    }
}
