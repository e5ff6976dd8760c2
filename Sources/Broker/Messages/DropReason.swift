/// Why a message did not reach a session: the `reason` of `delivery.dropped`, and the last part of its counter's name.
/// The first five are EMQX's.
package enum DropReason: Int, CaseIterable {
    case noLocal, queueFull, expired, qos0, tooLarge
    // The session ended with the message queued or in flight.
    case sessionExpired, sessionEnded, sessionReplaced, cleanStart, kicked, banned
    /// It was queued only in the memory of a node that stopped.
    case nodeStopped
    /// The subscriber has answered with a PUBACK or PUBREC that has a failure code.
    case refused

    var text: StaticString {
        switch self {
        case .noLocal: "no_local"
        case .queueFull: "queue_full"
        case .expired: "expired"
        case .qos0: "qos0_msg"
        case .tooLarge: "too_large"
        case .sessionExpired: "session_expired"
        case .sessionEnded: "session_ended"
        case .sessionReplaced: "session_replaced"
        case .cleanStart: "clean_start"
        case .kicked: "kicked"
        case .banned: "banned"
        case .nodeStopped: "node_stopped"
        case .refused: "refused"
        }
    }
}

/// Why a message was dropped before this node knew a session for it: the `reason` of `message.dropped`, and the last
/// part of its counter's name.
enum MessageDropReason: Int, CaseIterable {
    case noSubscribers, expired, banned, deleted
    /// All its known subscribers are on nodes that are down, and it was not sent to them.
    case nodeDown
    /// A declaration or a validation has refused its payload.
    case validationFailed
    case transformationFailed
    /// The sender of a delayed message has lost the right to publish it.
    case notAuthorized

    var text: StaticString {
        switch self {
        case .noSubscribers: "no_subscribers"
        case .expired: "expired"
        case .banned: "banned"
        case .deleted: "deleted"
        case .nodeDown: "node_down"
        case .validationFailed: "validation_failed"
        case .transformationFailed: "transformation_failed"
        case .notAuthorized: "not_authorized"
        }
    }
}
