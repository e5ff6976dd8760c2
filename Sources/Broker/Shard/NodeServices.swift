import Access
import Buffers
import Logging
import RuleEngine

/// What all shards of a node share. Every member is thread-safe.
final class NodeServices: @unchecked Sendable {
    let name: String
    let router: Router
    let registry = ClientRegistry()
    let retained: RetainedStore
    let delayed: DelayedStore
    let redirector = Redirector()
    let wakeTimer = WakeTimer()
    /// The state of rule functions.
    let ruleStore = KeyValueStore()
    /// Nil allows every client everything.
    let access: AccessControl?
    let time: any TimeSource
    let logger: Logger
    /// For log lines that clients can cause.
    let lines: LogThrottle

    init(_ options: NodeOptions, access: AccessControl?, time: any TimeSource, logger: Logger) {
        let mqtt = options.mqtt
        name = options.name
        router = Router(strategy: mqtt.sharedStrategy)
        retained = RetainedStore(limit: mqtt.retainedLimit, byteLimit: mqtt.retainedByteLimit)
        delayed = DelayedStore(limit: mqtt.topics.delayedLimit, byteLimit: mqtt.topics.delayedByteLimit)
        self.access = access
        self.time = time
        self.logger = logger
        lines = LogThrottle(logger)
    }

    func makeContext(index: Int, of count: Int, settings: MQTTZone, random: RandomSource) -> ShardContext {
        ShardContext(
            index: index, shardCount: count, nodeName: name, settings: settings, time: time, random: random,
            logger: logger, lines: lines)
    }
}
