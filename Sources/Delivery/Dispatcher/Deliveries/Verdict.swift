/// How a write went.
package enum Verdict: Sendable, Equatable {
    /// What a failure says about its cause.
    package enum Fault: Sendable {
        /// The receiver or a gateway before it has answered that it cannot take the rows at present.
        case receiver
        /// The receiver has asked for fewer requests.
        case overload
        case noResponse
        /// A connection that was idle has ended without a response, as when the receiver closes it at that moment.
        case staleConnection
        case noConnection
        /// The receiver denies access: to the credentials, or perhaps only for these rows.
        case denied
        /// Something between the rows and the receiver refuses all requests, such as a proxy or a token service.
        case setup
        /// The receiver has failed to process the request, perhaps because of one row.
        case processing
        /// The response meets `retry_when`. The error should pass, as throttling does, but one row may cause it each time.
        case declined
        /// The receiver lacks something that the rows need, such as a route, a partition or a parent row. It may soon have it.
        case refused
        /// The server has raised an error for a row, and raises it each time. A mistake on its side could do that for all rows.
        case unexplained
        /// The server calls a row invalid. That is seldom a mistake on its side.
        case invalid

        var concernsAllDestinations: Bool { self == .noConnection || self == .setup }
        var mayBeCausedByRows: Bool { self != .overload && self != .staleConnection && !concernsAllDestinations }
        /// Whether the receiver itself has answered about this request, so that all destinations give evidence.
        var namesRequest: Bool { self == .processing || self == .declined || isRefusal }
        var isRefusal: Bool { self == .refused || namesContent }
        /// Whether the error is no matter of chance, so that one accepted row shows that the refused one is at fault.
        var namesContent: Bool { self == .unexplained || self == .invalid }
    }

    case delivered
    /// - after: the delay that the receiver has asked for.
    case retryable(reason: String, after: Duration? = nil, fault: Fault = .receiver)
    /// The rows wait, and use up no attempts unless other rows are accepted meanwhile. If the fault concerns all rows, such as
    /// refused credentials, the destination gets only probes.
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

    /// The delay that the receiver has asked for.
    var retryAfter: Duration? {
        switch self {
        case .retryable(_, let after, _), .paused(_, let after, _): after
        case .delivered, .obstructed, .permanent: nil
        }
    }

    /// Whether it may be the receiver's answer about these very rows.
    var concernsRows: Bool { if case .obstructed = self { false } else { fault?.mayBeCausedByRows ?? true } }
    /// Whether fewer concurrent requests may help.
    var maySignifyLoad: Bool { fault == .overload || !isPause && fault?.isRefusal == false }
    var isPause: Bool { if case .paused = self { true } else { false } }
}
