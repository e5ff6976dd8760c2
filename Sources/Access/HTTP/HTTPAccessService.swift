import Logging

/// An HTTP service that is asked about clients: the request's template, the connections, whether it could be reached last.
final class HTTPAccessService: Sendable {
    enum Reply: Sendable {
        case answer(HTTPRequestQueue.Answer)
        /// It could not be reached in time.
        case none
        /// A value of the client's would lead to another path of the service, or cannot be sent unchanged.
        case unaskable
    }

    private let template: HTTPRequestTemplate
    private let client: HTTPRequestQueue
    private let health: SourceHealth
    let clientCertificateFile: String?

    /// - Parameters:
    ///   - name: `authentication`, in messages about the configuration.
    ///   - failure: the sentence of the line about a service that gives no answer.
    init(
        _ settings: HTTPAccessSettings, name: String, allowed: Set<Template.Placeholder>, failure: Logger.Message,
        _ resources: AccessResources
    ) throws(AccessFailure) {
        do throws(AccessRuleError) { template = try HTTPRequestTemplate(settings, allowed: allowed) } catch {
            throw AccessFailure("\(name) over HTTP: \(error)")
        }
        let tls = try resources.withFiles(settings.tls)
        clientCertificateFile = tls.certificateFile(forURL: settings.url)
        client = try HTTPRequestQueue(
            url: settings.url, posts: settings.method == .post, limit: settings.poolSize,
            timeout: settings.timeout.inMilliseconds, tls: tls)
        health = SourceHealth(failure, lines: resources.lines)
    }

    var problem: String? { health.current }
    func stop() { client.stop() }

    /// - Parameters:
    ///   - address: the client's.
    ///   - value: of a placeholder; nil where the client has none.
    ///   - done: called once, on any thread, within the service's time.
    func ask(
        about clientID: String, at address: String, _ value: (Template.Placeholder) -> [UInt8]?,
        _ done: @escaping @Sendable (Reply) -> Void
    ) {
        guard var request = template.render(value) else { return done(.unaskable) }
        request.address = address
        client.send(request) { [health] result in
            switch result {
            case .success(let answer) where answer.status >= 500:
                health.answeredWithError("it answered with HTTP \(answer.status)")
                done(.answer(answer))
            case .success(let answer):
                health.succeeded()
                done(.answer(answer))
            case .failure(let failure):
                health.failed("\(failure)", metadata: ["client.id": "\(clientID.escaped)"])
                done(.none)
            }
        }
    }
}
