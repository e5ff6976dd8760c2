/// How long a transfer waits for some partitions while the others could take later rows. Pure; times are nanoseconds.
struct KafkaWaits {
    private static let firstStall = Duration.seconds(2).nanoseconds
    /// A broker that hangs leads many partitions, and each shows its state only when it gets rows.
    private static let furtherStall = Duration.milliseconds(250).nanoseconds
    private static let stallMemory = Duration.seconds(30).nanoseconds
    private static let minProducerIDWait = Duration.seconds(8).nanoseconds
    private static let minProbeWait = Duration.milliseconds(100).nanoseconds
    private static let minConnectWait = Duration.milliseconds(500).nanoseconds
    /// One slow answer must not make the next waits long.
    private static let maxLatencyStep = Duration.milliseconds(100).nanoseconds

    /// The action's `timeout.total`.
    let timeout: Int64
    /// About the time of the fastest recent answers.
    private var latency: Int64 = 0
    private var stalledAt: Int64?
    private var hasStored = false
    /// Until then a transfer waits for its probes.
    private(set) var probeDeadline = Int64.min / 2

    init(timeout: Int64) { self.timeout = timeout }

    /// The time without an answer or a moving byte after which requests are detached.
    func stall(at now: Int64) -> Int64 {
        let isRepeated = hasStored && stalledAt.map { now - $0 < Self.stallMemory } == true
        return bounded(isRepeated ? Self.furtherStall : Self.firstStall)
    }

    /// The time that the other brokers get to connect when one has failed.
    var connect: Int64 { bounded(Self.minConnectWait) }

    /// The time without an answer after which a cluster counts as granting no producer id.
    var producerID: Int64 { bounded(Self.minProducerIDWait) }

    private func bounded(_ minimum: Int64) -> Int64 { min(max(minimum, 4 * latency), timeout / 2) }

    /// A new producer's first requests also wait for its connections and its id.
    mutating func noteConnected(after time: Int64) {
        latency = time
        hasStored = false
    }

    mutating func noteStored(after time: Int64) {
        latency = min(time, 2 * latency + Self.maxLatencyStep)
        hasStored = true
    }

    mutating func noteStall(at now: Int64) { stalledAt = now }

    /// Waiting for probes takes at most a tenth of the time.
    mutating func noteProbe(at now: Int64) {
        let wait = bounded(Self.minProbeWait)
        if now - probeDeadline >= 9 * wait { probeDeadline = now + wait }
    }
}
