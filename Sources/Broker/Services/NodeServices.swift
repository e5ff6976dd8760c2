import Access
import Buffers
import Dispatcher
import Logging
import Mesh
import RowQueue
import RuleEngine
import Synchronization

/// What all shards of a node share. Every member is thread-safe.
final class NodeServices: @unchecked Sendable {
    let name: String
    let timeouts: ClusterTimeouts
    let router: Router
    let registry = ClientRegistry()
    let retained: RetainedStore
    let delayed: DelayedStore
    let redirector = Redirector()
    let conditions = NodeConditions()
    let wakeTimer = WakeTimer()
    /// The state of rule functions.
    let ruleStore = KeyValueStore()
    /// Nil allows every client everything.
    let access: AccessControl?
    let runtime: any Runtime
    let logger: Logger
    /// For log lines that clients can cause.
    let lines: LogThrottle
    let refusals: RefusalLog
    let denials = Denials()
    let losses: SessionLossAlarms
    let topicMetrics = TopicMetrics()
    let nanoseconds: NanosecondCounter
    let streams = Guarded<(any StreamService)?>(nil)
    /// The active value, for threads other than the shards'.
    let maxPacketSize: Atomic<Int>

    init(_ options: NodeOptions, access: AccessControl?, runtime: any Runtime, logger: Logger) {
        let mqtt = options.mqtt
        name = options.name
        timeouts = options.timeouts
        router = Router(strategy: mqtt.sharedStrategy, time: runtime, timeouts: timeouts)
        retained = RetainedStore(limit: mqtt.retainedLimit, byteLimit: mqtt.retainedByteLimit)
        delayed = DelayedStore(limit: mqtt.topics.delayedLimit, byteLimit: mqtt.topics.delayedByteLimit)
        self.access = access
        self.runtime = runtime
        self.logger = logger
        lines = LogThrottle(logger)
        refusals = RefusalLog(logger)
        losses = SessionLossAlarms(logger: logger)
        let start = runtime.read()
        nanoseconds = NanosecondCounter(
            seed: stableHash(text: name, seed: UInt64(truncatingIfNeeded: start.wallNanoseconds)), startedAt: start.wall
        )
        maxPacketSize = Atomic(mqtt.maxPacketSize)
        topicMetrics.adopt(mqtt.topics.counted.values, wall: runtime.read().wall)
    }

    func makeContext(index: Int, of count: Int, settings: MQTTZone) -> ShardContext {
        ShardContext(
            index: index, shardCount: count, nodeName: name, settings: settings, timeouts: timeouts, time: runtime,
            random: RandomSource(seed: runtime.random()),
            logger: logger, lines: lines, nanoseconds: nanoseconds)
    }
}
