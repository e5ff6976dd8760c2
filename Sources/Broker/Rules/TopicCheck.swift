/// Why a message of the broker itself cannot be published on its topic.
enum TopicRejection: Error {
    case invalidTopic, delayedStoreFull

    var explanation: String {
        switch self {
        case .invalidTopic: "the $delayed prefix or the rewritten topic is invalid"
        case .delayedStoreFull: "the store of delayed messages is full"
        }
    }
}

/// What a republish action asks of the publish pipeline before it defers a message.
protocol TopicCheck: AnyObject {
    /// Ensures that the message will not be rejected. It raises no event, so it may be called during an evaluation.
    /// - Returns: whether it has reserved room for a delayed message, until that is published.
    func reserve(for message: Message) throws(TopicRejection) -> Bool
}
