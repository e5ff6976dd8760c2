import ConfigSchema

/// Asks an HTTP service what a client may do. [EMQX authz: http]
///
/// 204 allows; 200 with `{"result": "allow" | "deny" | "ignore"}` says more; anything else denies. Differs from EMQX:
/// there a failure is "ignore".
final class HTTPAuthorizer: Sendable {
    enum Opinion: Sendable {
        case allows, denies, none
        /// No answer, or one that says to come again: denies this once.
        case fails
    }

    private let service: HTTPAccessService

    init(_ settings: HTTPAccessSettings, lines: LogThrottle) throws(AccessFailure) {
        service = try HTTPAccessService(
            settings, name: "authorization", allowed: Template.request,
            failure: "The HTTP authorizer gave no answer, which denies.", lines: lines)
    }

    var problem: String? { service.problem }
    func stop() { service.stop() }

    /// - Parameter done: called once, on any thread.
    func authorize(_ access: ClientAccess, _ question: AccessQuestion, _ done: @escaping @Sendable (Opinion) -> Void) {
        func value(_ placeholder: Template.Placeholder) -> [UInt8]? {
            switch placeholder {
            case .action: question.action.rawValue.bytes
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

    private static func opinion(_ answer: HTTPRequestQueue.Answer) -> Opinion {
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
