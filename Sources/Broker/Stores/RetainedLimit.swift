/// A limit that keeps a message from being retained.
enum RetainedLimit {
    case payloadSize, capacity, depth

    var explanation: String {
        switch self {
        case .payloadSize: "the payload exceeds retainer.max_payload_size"
        case .capacity: "retainer.max_retained_messages or retainer.max_retained_bytes is reached"
        case .depth: "the topic has too many levels to be retained"
        }
    }
}
