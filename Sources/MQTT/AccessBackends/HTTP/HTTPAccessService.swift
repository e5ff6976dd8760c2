import Access
import Logging

/// An HTTP service that is asked about clients: the request's template, the connections, whether it decided last.
final class HTTPAccessService: Sendable {
    enum Reply<Decision> {
        case decided(Decision)
        /// It has answered, but not with a decision; the error is the reader's.
        case unusable(status: Int, any Error)
        /// It could not be reached in time.
        case none
        /// A value of the client's would lead to another path of the service, or cannot be sent unchanged.
        case unaskable
    }

    private let template: HTTPRequestTemplate
    private let client: HTTPRequestQueue
    private let health: SourceHealth
    private let lines: LogThrottle
    private let undecided: Logger.Message
    let clientCertificateFile: String?

    /// - Parameters:
    ///   - name: `authentication`, in messages about the configuration.
    ///   - failure: the sentence of the line about a service that gives no answer.
    ///   - undecided: that of the line about an answer without a decision.
    init(
        _ settings: HTTPAccessSettings, name: String, allowed: Set<AccessTemplate.Placeholder>, failure: Logger.Message,
        undecided: Logger.Message, _ resources: AccessResources
    ) throws(AccessFailure) {
        do throws(AccessRuleError) { template = try HTTPRequestTemplate(settings, allowed: allowed) } catch {
            throw AccessFailure("\(name) over HTTP: \(error)")
        }
        let tls = try resources.withFiles(settings.tls)
        clientCertificateFile = tls.certificateFile(forURL: settings.url)
        client = try HTTPRequestQueue(
            url: settings.url, posts: settings.method == .post, limit: settings.poolSize,
            timeout: settings.timeout.inMilliseconds, tls: tls, isPositive: { (try? $0.verdict().verdict) == .allow })
        health = SourceHealth(failure, lines: resources.lines)
        lines = resources.lines
        self.undecided = undecided
    }

    var problem: String? { health.current }
    func stop() { client.stop() }

    /// - Parameters:
    ///   - address: the client's.
    ///   - value: of a placeholder; nil where the client has none.
    ///   - read: finds the decision in an answer. If it throws, the service is failing until its next decision.
    ///   - done: called once, on any thread, within the service's time.
    func ask<Decision: Sendable>(
        about clientID: String, at address: String, _ value: (AccessTemplate.Placeholder) -> [UInt8]?,
        read: @escaping @Sendable (HTTPRequestQueue.Answer) throws -> Decision,
        _ done: @escaping @Sendable (Reply<Decision>) -> Void
    ) {
        guard var request = template.render(value) else { return done(.unaskable) }
        request.address = address
        client.send(request) { [health, lines, undecided] result in
            switch result {
            case .success(let answer):
                do {
                    let decision = try read(answer)
                    health.succeeded()
                    done(.decided(decision))
                } catch {
                    let reason = String("\(error)".prefix(500)).escaped
                    health.answeredWithError(reason)
                    lines.warning(undecided, metadata: ["client.id": "\(clientID.escaped)", "error": "\(reason)"])
                    done(.unusable(status: answer.status, error))
                }
            case .failure(let failure):
                health.failed("\(failure)", metadata: ["client.id": "\(clientID.escaped)"])
                done(.none)
            }
        }
    }
}
