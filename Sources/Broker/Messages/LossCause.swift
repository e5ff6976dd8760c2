/// Why a session dropped a message that no configured policy drops.
package enum LossCause: String, Sendable {
    /// The session's state was not known, as during a move.
    case queueFull = "queue_full"
    case offline
    case inflightFull = "inflight_full"
    case slowReader = "slow_reader"
    case memoryFull = "memory_full"
    case tooLarge = "too_large"

    /// Milliseconds without a loss after which a session counts as healthy.
    package static let quietPeriod: Int64 = 60_000

    package var explanation: String {
        switch self {
        case .queueFull: "its queue is full"
        case .offline: "its queue is full while the client is offline"
        case .inflightFull: "its queue is full, because the client acknowledges too slowly"
        case .slowReader: "its queue is full, because messages arrive faster than the client reads them"
        case .memoryFull: "its queue has reached its share of the memory for queues"
        case .tooLarge: "they exceed the client's Maximum Packet Size"
        }
    }

    private static let raiseLimits =
        "raise mqtt.max_mqueue_len and mqtt.max_mqueue_bytes if they are set, and otherwise enlarge the disk or "
        + "the budgets under queues"

    package var remedy: String {
        switch self {
        case .queueFull: Self.raiseLimits
        case .offline: "reconnect the client or remove its session, or \(Self.raiseLimits)"
        case .inflightFull: "raise mqtt.max_inflight and the client's Receive Maximum, or \(Self.raiseLimits)"
        case .slowReader: "speed up the client or share its subscription, or \(Self.raiseLimits)"
        case .memoryFull: "raise mqtt.max_total_mqueue_bytes"
        case .tooLarge: "raise the client's Maximum Packet Size, or publish smaller messages"
        }
    }
}
