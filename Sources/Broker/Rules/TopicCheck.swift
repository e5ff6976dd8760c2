import RuleEngine

/// Why a message cannot be published.
enum MessageRejection: Error, Equatable {
    case invalidTopic, delayedStoreFull
    case notRetainable(RetainedLimit)
    /// By a declaration or a validation.
    case invalidPayload(check: String, fault: String)
    case failedTransformation(check: String, fault: String)

    var explanation: String {
        switch self {
        case .invalidTopic: "the $delayed prefix or the rewritten topic is invalid"
        case .delayedStoreFull: "the store of delayed messages is full"
        case .notRetainable(let limit): limit.explanation
        case .invalidPayload(let check, _): "the payload is invalid under \(check)"
        case .failedTransformation(let check, _): "\(check) has failed"
        }
    }

    /// Only for those who may see payloads: a fault has their member names.
    var fullExplanation: String {
        switch self {
        case .invalidPayload(_, let fault), .failedTransformation(_, let fault): "\(explanation): \(fault)"
        case .invalidTopic, .delayedStoreFull, .notRetainable: explanation
        }
    }

    var concernsPayload: Bool { if case .invalidPayload = self { true } else { false } }

    /// As the failure of a republish action.
    var error: EvaluationError {
        switch self {
        case .invalidPayload: .rejected(name: "validation_failed", reason: fullExplanation)
        case .failedTransformation: .rejected(name: "transformation_failed", reason: fullExplanation)
        case .invalidTopic, .delayedStoreFull, .notRetainable: .republish(explanation)
        }
    }
}

/// What a republish action asks of the publish pipeline before it defers a message.
protocol TopicCheck: AnyObject {
    /// Ensures that the message will not be rejected for its topic or its payload. It raises no event, so it may be called
    /// during an evaluation.
    /// - Returns: whether it has reserved room for a delayed message, until that is published.
    func reserve(for message: Message) throws(MessageRejection) -> Bool
}
