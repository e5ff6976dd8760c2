import Access
import Buffers
import Dispatcher
import Glibc
import Logging
import Mesh
import RuleEngine
import Synchronization

/// The values that every component of a shard reads: its number, the time of the tick, settings, counters and the log.
/// It refers to no component.
///
/// Confined to the thread that runs the shard's tick, which need not be the same for every tick. [ADR-0020]
final class ShardContext {
    /// Milliseconds between two ticks in which another node can take a session by force.
    private static let handOverStall: Int64 = 900

    let index: Int
    let shardCount: Int
    let nodeName: String
    let timeouts: ClusterTimeouts
    let counters = ShardCounters()
    let congestion = Congestion()
    let buffers = BufferPool()
    let logger: Logger
    /// For log lines that clients can cause.
    let lines: LogThrottle
    let nanoseconds: NanosecondCounter
    private(set) var settings: MQTTZone
    /// Nil while `topic_metrics` is empty.
    var countedTopics: CountedTopics?
    var random: RandomSource
    /// In this tick a client's queue was sent only in part, so its rate depends on how soon its answers are read.
    var hasThrottledClient = false
    /// The loop sets this while the tick runs on its own thread, and that sleeps more than it works. [ADR-0020]
    var hasSpareTime = false
    /// Set when a QoS 1 or 2 message is written for another node. Its publisher takes it, and waits for that round of batches.
    var forwardedRound: UInt64?
    /// The bytes in all ``ReadAhead`` buffers.
    var readAheadBytes = 0

    /// Monotonic milliseconds at the start of the tick.
    private(set) var now: Int64 = 0
    /// Milliseconds since 1970 at the start of the tick.
    private(set) var wall: Int64 = 0
    /// Monotonic milliseconds of the last tick that came after a ``handOverStall``.
    private var resumedAt = Int64.min
    /// The node is shutting down.
    private(set) var isDraining = false

    private let time: any TimeSource
    private let nodeIdentity: UInt64
    private var lastMessageNumber: UInt64
    private var lastSessionNumber: UInt64 = 0
    /// The thread of the current or latest tick; 0 before the first and after the last.
    private let tickThread = Atomic<UInt>(0)

    init(
        index: Int, shardCount: Int, nodeName: String, settings: MQTTZone, timeouts: ClusterTimeouts,
        time: any TimeSource, random: RandomSource, logger: Logger, lines: LogThrottle, nanoseconds: NanosecondCounter
    ) {
        self.index = index
        self.shardCount = shardCount
        self.nodeName = nodeName
        self.settings = settings
        self.timeouts = timeouts
        self.time = time
        self.logger = logger
        self.lines = lines
        self.nanoseconds = nanoseconds
        var random = random
        lastMessageNumber = UInt64.random(in: 0..<(1 << 24), using: &random)
        self.random = random
        nodeIdentity = withBytes(nodeName) { topicHash($0) } & 0xFFFF
        readClock()
    }

    @inline(__always) @discardableResult
    func readClock() -> ClockReading {
        let reading = time.read()
        if now != 0, reading.now - now > Self.handOverStall { resumedAt = reading.now }
        now = reading.now
        wall = reading.wall
        return reading
    }

    /// Whether the shard may still be reading what arrived while it did not run.
    var hasJustResumed: Bool { resumedAt > now - 1000 }

    func adopt(_ zone: MQTTZone) { settings = zone }

    func beginDraining() { isDraining = true }

    @inline(__always)
    func nextMessageID() -> MessageID {
        lastMessageNumber &+= 1
        return MessageID(wall: wall, node: nodeIdentity, shard: index, number: lastMessageNumber)
    }

    func nextSessionID() -> UInt64 {
        lastSessionNumber += 1
        return UInt64(index + 1) << 48 | lastSessionNumber
    }

    /// A QoS 0 message of the broker itself.
    func makeMessage(
        topic: String, payload: Bytes, properties: Bytes = Bytes(start: nil, count: 0), isRetained: Bool = false
    ) -> Message {
        let traits = MessageTraits(receivedAt: wall, publisherID: 0, qos: 0, isRetained: isRetained)
        return withBytes(topic) { topic in
            Message.make(
                copying: MessageView(
                    topic: topic, properties: properties, payload: payload, traits: traits, id: nextMessageID(),
                    publisher: nil))
        }
    }

    // MARK: Thread confinement

    /// The calling thread owns the shard until another one begins a tick.
    @inline(__always)
    func confineToCurrentThread() { tickThread.store(pthread_self(), ordering: .relaxed) }

    /// The shard's loop has ended, so any one thread may clean up.
    func endConfinement() { tickThread.store(0, ordering: .relaxed) }

    @inline(__always)
    func assertConfined() { assert(isConfined, "Only the thread that runs a shard's tick may use its state.") }

    private var isConfined: Bool {
        let owner = tickThread.load(ordering: .relaxed)
        return owner == 0 || owner == pthread_self()
    }
}
