/// How a write went.
package enum Verdict: Sendable, Equatable {
    /// What a failure says about its cause.
    package enum Fault: Sendable {
        /// It has answered that it cannot take the rows at present.
        case receiver
        /// It has asked for fewer requests.
        case overload
        /// It has failed to process the request, perhaps because of one row.
        case processing
        case noResponse
        case noConnection
        /// It denies access: to the credentials, or perhaps only for these rows.
        case denied
        /// Something between the rows and the receiver refuses all requests, such as a proxy or a token service.
        case setup
        /// It has refused rows and taken none since, so the fault may be theirs or its own. Later rows will tell.
        case undecided
        /// It has answered with an error that should pass, such as throttling, but that one row may cause each time. For a pause
        /// without `after`.
        case declined

        var concernsAllDestinations: Bool { self == .noConnection || self == .setup }
        var mayBeCausedByRows: Bool { self != .overload && !concernsAllDestinations }
    }

    case delivered
    /// - after: the delay that the receiver has asked for.
    case retryable(reason: String, after: Duration? = nil, fault: Fault = .receiver)
    /// It affects all rows until an operator repairs it, like refused credentials. The destination gets only probes, which
    /// cost the rows no attempts. With the fault `undecided`, `after` is zero if the batch has rows that were not tried.
    case paused(reason: String, after: Duration? = nil, fault: Fault = .denied)
    /// Retryable, and it says nothing about the rows of other streams; see ``WorkerSettings/stream``.
    case obstructed(reason: String)
    /// Not to be retried.
    case permanent(reason: String)

    /// Nil if delivered.
    package var reason: String? {
        switch self {
        case .delivered: nil
        case .retryable(let reason, _, _), .paused(let reason, _, _), .obstructed(let reason), .permanent(let reason):
            reason
        }
    }

    var fault: Fault? {
        switch self {
        case .retryable(_, _, let fault), .paused(_, _, let fault): fault
        case .delivered, .obstructed, .permanent: nil
        }
    }

    var isPause: Bool { if case .paused = self { true } else { false } }
}
