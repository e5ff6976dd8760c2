package import RuleEngine

/// What has become of one archived message at the target of a replay. [ADR-0053]
package enum ReplayOutcome: Sendable {
    case taken
    /// The rule's FROM does not match its topic.
    case unmatched
    /// The rule has selected no row of it.
    case filtered
    case failed(ReplayFailure)
}

/// The failures of one replayed message.
package struct ReplayFailure: Sendable {
    /// Where a failed message goes, from the best case to the worst.
    package enum Destination: Comparable, Sendable {
        case onError
        case ruleDeadLetter
        /// The action has got the unrendered row, so its `dead_letter` applies.
        case actionDeadLetter
        case discarded
    }

    /// Names the first error and its place. It has nothing of the payload, so viewers may see it.
    package let cause: String
    /// The worst one, if the message has failed several times.
    package private(set) var destination = Destination.onError

    package init(_ error: EvaluationError, in place: String, destination: Destination = .onError) {
        cause = "\(error.name) in \(place)"
        self.destination = destination
    }

    mutating func add(_ other: Destination) { destination = max(destination, other) }
}
