import Buffers
import Dispatcher
import HTTPClient
import RuleEngine

/// Decides what a response means for its rows. A final status decides, whatever happened to the transfer afterwards.
/// Confined to the HTTP loop's thread.
final class ResponseJudge {
    /// What the delivery log counts responses by.
    static let classes = ["none", "2xx", "3xx", "4xx", "5xx"]

    static func classIndex(of status: Int?) -> Int { status.map { min(max($0 / 100, 2), 5) - 1 } ?? 0 }

    /// The statuses with which a receiver may fail a whole batch because of one row.
    static let rowStatuses = [400, 413, 422, 500]

    private let policy: HTTPRetryPolicy
    private let condition: RowCondition?
    private var setupFaults: SetupFaults
    private lazy var context = EvaluationContext(node: "")
    private lazy var noEvent = DictionaryEvent([])

    init(_ settings: WebhookSettings, _ endpoint: HTTPEndpoint) {
        setupFaults = SetupFaults(endpoint)
        policy = settings.policy
        condition = settings.successCondition
    }

    /// - Parameter attempt: 1 for the first.
    func verdict(_ response: HTTPResponse, attempt: Int) -> Verdict {
        guard let status = response.status else { return verdict(withoutStatus: response) }
        let outcome = policy.outcome(of: .status(status))
        if outcome == .success {
            setupFaults.noteSuccess()
            if condition == nil { return .delivered }
        } else if let cause = setupFaults.cause(of: response) {
            return .paused(reason: cause, after: response.retryAfter, fault: .setup)
        }
        let reason = "HTTP status \(status)"
        switch outcome {
        case .success:
            guard let problem = conditionProblem(response, status) else { return .delivered }
            return .retryable(reason: "\(reason), \(problem)", after: response.retryAfter, fault: .processing)
        case .recoverable:
            let after = response.retryAfter
            let fault: Verdict.Fault =
                status == 429 || after != nil ? .overload : Self.rowStatuses.contains(status) ? .processing : .receiver
            return .retryable(reason: reason, after: after, fault: fault)
        case .unauthorized:
            let cause = setupFaults.certificateExpiry() ?? "the receiver denies access; check the action's credentials"
            return .paused(reason: "\(reason): \(cause)", after: response.retryAfter)
        // The receiver may still be working on an earlier attempt with the same idempotency key.
        case .unrecoverable where status == 409 && attempt > 1:
            return .retryable(reason: reason, after: response.retryAfter)
        case .unrecoverable, .otherError: return .permanent(reason: reason)
        }
    }

    private func verdict(withoutStatus response: HTTPResponse) -> Verdict {
        if let cause = setupFaults.cause(of: response) { return .paused(reason: cause, fault: .noConnection) }
        let reason = response.failure?.reason ?? "the response has no final status"
        let isRetried = policy.retriesTransportFailures && response.failure?.isInvalidRequest != true
        let fault: Verdict.Fault = response.failure?.isConnectFailure == true ? .noConnection : .noResponse
        return isRetried ? .retryable(reason: reason, fault: fault) : .permanent(reason: reason)
    }

    /// - Returns: nil if `success_when` holds.
    private func conditionProblem(_ response: HTTPResponse, _ status: Int) -> String? {
        guard let condition else { return nil }
        context.arena.reset()
        context.nowNanoseconds = WallClock.microseconds * 1000
        do throws(EvaluationError) {
            if try condition.holds(for: row(response, status), event: noEvent, in: context) { return nil }
            return "but success_when is not met" + (response.failure.map { " (\($0.reason))" } ?? "")
        } catch { return "but success_when failed: \(error.name)" }
    }

    /// `body` is decoded if it is a JSON object or array, and text otherwise.
    private func row(_ response: HTTPResponse, _ status: Int) throws(EvaluationError) -> Value {
        let arena = context.arena
        func member(_ name: String, _ value: Value) throws(EvaluationError) -> Member {
            Member(key: try arena.string(name).bytes, value: value)
        }
        let headers = try response.headers.map { header throws(EvaluationError) in
            try member(header.name, arena.string(header.value))
        }
        let decoded = try JSON.decodeIfValid(response.body, in: arena)
        let body = decoded.kind == .object || decoded.kind == .array ? decoded : .string(response.body)
        return try arena.object([
            member("status", .integer(status)), member("headers", arena.object(headers)), member("body", body),
        ])
    }
}
