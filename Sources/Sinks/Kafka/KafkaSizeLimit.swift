/// Finds the largest request that a topic takes, by a binary search between the sizes that it has taken and refused. Pure.
struct KafkaSizeLimit {
    /// An operator may raise the topic's limit.
    private static let lifetime = Duration.seconds(3600).nanoseconds

    private let maximum: Int
    private var accepted = 0
    private var refused: (bytes: Int, at: Int64)?

    init(maximum: Int) { self.maximum = maximum }

    /// A record that is larger is sent alone.
    func bytes(at now: Int64) -> Int {
        guard let refused, now - refused.at < Self.lifetime else { return maximum }
        return refused.bytes - accepted <= accepted / 8 ? accepted : (accepted + refused.bytes) / 2
    }

    mutating func noteAccepted(_ bytes: Int) {
        if bytes < refused?.bytes ?? .max { accepted = max(accepted, bytes) }
    }

    mutating func noteRefused(_ bytes: Int, at now: Int64) {
        refused = (bytes, now)
        // The limit was lowered, or these records compress less.
        if accepted >= bytes { accepted = 0 }
    }
}
