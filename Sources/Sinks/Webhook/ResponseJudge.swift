import Dispatcher
import HTTPClient
import RuleEngine

extension HTTPResponse {
    var faultWithoutStatus: Verdict.Fault {
        failure?.isConnectFailure == true
            ? .noConnection : failure?.isStaleConnection == true ? .staleConnection : .noResponse
    }
}

/// Classifies a response. A final status decides, whatever happened to the transfer afterwards.
/// Confined to the HTTP loop's thread.
final class ResponseJudge {
    /// What the delivery log counts responses by.
    static let classes = ["none", "2xx", "3xx", "4xx", "5xx"]

    static func classIndex(of status: Int?) -> Int { status.map { min(max($0 / 100, 2), 5) - 1 } ?? 0 }

    /// The statuses with which a receiver may fail a whole batch because of one row.
    private static let rowStatuses = [400, 404, 410, 413, 422, 500]

    private let policy: HTTPRetryPolicy
    private let successCondition: RowCondition?
    private let retryCondition: RowCondition?
    /// Whether a 404 or the like is retried. With `reply` it is the answer, which a client is waiting for.
    private let retriesRouteFaults: Bool
    private var setupFaults: SetupFaults
    private lazy var conditions = ResponseConditions()

    init(_ settings: WebhookSettings, _ endpoint: HTTPEndpoint) {
        retriesRouteFaults = !settings.listsRetriedStatuses && settings.reply == nil
        setupFaults = SetupFaults(endpoint)
        policy = settings.policy
        successCondition = settings.successCondition
        retryCondition = settings.retryCondition
    }

    /// Whether a refusal with this status may be due to one row of a batch. Only `success_when` refuses a successful one.
    func mayBlameOneRow(_ status: Int) -> Bool { Self.rowStatuses.contains(status) || policy.success.contains(status) }

    /// - Parameters:
    ///   - isRepeat: see ``SinkBatch/isRepeat``.
    ///   - mask: for what the reason quotes of the response.
    func verdict(_ response: HTTPResponse, isRepeat: Bool, mask: SecretMask) -> Verdict {
        guard let status = response.status else { return verdict(withoutStatus: response) }
        let outcome = policy.outcome(ofStatus: status)
        if outcome == .success {
            setupFaults.noteSuccess()
            guard successCondition != nil || retryCondition != nil else { return .delivered }
            return verdict(withSuccessStatus: status, response, mask)
        }
        if let cause = setupFaults.cause(of: response) {
            return .paused(reason: cause, after: response.retryAfter, fault: .setup)
        }
        let reading = retryCondition != nil || status == 429 ? conditions.read(response, status: status) : nil
        if let reading, case .met = isPassing(reading) { return pause(status, response, reading, mask) }
        let reason = "HTTP status \(status)"
        switch outcome {
        case .recoverable:
            let after = response.retryAfter ?? reading?.body?.retryAfter
            let fault: Verdict.Fault =
                status == 429 ? .overload : after == nil && Self.rowStatuses.contains(status) ? .processing : .receiver
            return .retryable(reason: reason, after: after, fault: fault)
        case .unauthorized:
            let cause = setupFaults.certificateExpiry() ?? "the receiver denies access; check the action's credentials"
            return .paused(reason: "\(reason): \(cause)", after: response.retryAfter)
        // The receiver may still be working on an earlier attempt with the same idempotency key.
        case .unrecoverable where status == 409 && isRepeat:
            return .retryable(reason: reason, after: response.retryAfter)
        case .unrecoverable:
            let cause = retriesRouteFaults ? RouteFaults.cause(of: response, status: status, mask: mask) : nil
            return cause.map { .retryable(reason: $0, fault: .refused) } ?? .permanent(reason: reason)
        case .success: preconditionFailure("A successful status has its verdict.")
        }
    }

    /// A row is refused only on evidence: both conditions are false for the whole response.
    private func verdict(withSuccessStatus status: Int, _ response: HTTPResponse, _ mask: SecretMask) -> Verdict {
        let reading = conditions.read(response, status: status)
        let success = successCondition.map { conditions.evaluate($0, "success_when", for: reading) }
        if case .met = success { return .delivered }
        func reason(_ problem: String) -> String {
            "HTTP status \(status), but \(problem)" + (reading.body?.error(mask).map { ": \($0)" } ?? "")
        }
        let problem: String
        switch (success, isPassing(reading)) {
        case (_, .met): return pause(status, response, reading, mask)
        case (.unknown(let unknown), _), (_, .unknown(let unknown)): problem = unknown
        case (nil, _): return .delivered
        case (_, .notMet): return .permanent(reason: reason("neither success_when nor retry_when is met"))
        case (_, nil): problem = "success_when is not met"
        }
        return .retryable(reason: reason(problem), after: response.retryAfter, fault: .processing)
    }

    /// Nil without `retry_when`.
    private func isPassing(_ reading: ResponseConditions.Reading) -> ResponseConditions.Result? {
        retryCondition.map { conditions.evaluate($0, "retry_when", for: reading) }
    }

    /// The error that meets `retry_when` costs the rows no attempt. A request to slow down is never their fault.
    private func pause(
        _ status: Int, _ response: HTTPResponse, _ reading: ResponseConditions.Reading, _ mask: SecretMask
    ) -> Verdict {
        let error = reading.body.flatMap { $0.error(mask) ?? $0.excerpt(mask) }
        let after = response.retryAfter ?? reading.body?.retryAfter
        return .paused(
            reason: "HTTP status \(status), and retry_when is met" + (error.map { ": \($0)" } ?? ""),
            after: after, fault: status == 429 || after != nil ? .overload : .declined)
    }

    private func verdict(withoutStatus response: HTTPResponse) -> Verdict {
        if let cause = setupFaults.cause(of: response) { return .paused(reason: cause, fault: .noConnection) }
        let reason = response.failure?.reason ?? "the response has no final status"
        let isRetried = policy.retriesTransportFailures && response.failure?.isInvalidRequest != true
        return isRetried ? .retryable(reason: reason, fault: response.faultWithoutStatus) : .permanent(reason: reason)
    }
}
