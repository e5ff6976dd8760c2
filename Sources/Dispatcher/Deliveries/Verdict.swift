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
        /// It concerns all destinations of the sink.
        case noConnection
    }

    case delivered
    /// - after: the delay that the receiver has asked for.
    case retryable(reason: String, after: Duration? = nil, fault: Fault = .receiver)
    /// Retryable, and its destination gets no other request until then, as for refused credentials.
    case paused(reason: String)
    /// Retryable, and it says nothing about other rows.
    case obstructed(reason: String)
    /// Not to be retried.
    case permanent(reason: String)

    /// Nil if delivered.
    package var reason: String? {
        switch self {
        case .delivered: nil
        case .retryable(let reason, _, _), .paused(let reason), .obstructed(let reason), .permanent(let reason): reason
        }
    }

    var fault: Fault? { if case .retryable(_, _, let fault) = self { fault } else { nil } }
}
