import Buffers
package import Listeners
package import Logging
import RuleEngine
import Synchronization

/// Shards without threads, sockets or storage, on a manual clock and seeded random numbers, for deterministic tests.
///
/// Nothing happens until the caller runs a tick. Not thread-safe.
package final class EmbeddedBroker {
    private final class ManualTime: TimeSource {
        let elapsedMilliseconds = Atomic<Int64>(0)

        func read() -> ClockReading {
            let elapsed = elapsedMilliseconds.load(ordering: .relaxed) * 1_000_000
            return ClockReading(
                uptimeNanoseconds: 1_000_000_000_000 + elapsed, wallNanoseconds: 1_700_000_000_000_000_000 + elapsed)
        }
    }

    private final class WakeFlag: Sendable {
        let isSet = Atomic<Bool>(false)
    }

    /// Milliseconds between timer ticks, as in a running node.
    private static let timerInterval: Int64 = 500

    /// Shards that ``run()`` and ``advance(milliseconds:)`` skip, as if their threads were busy.
    package var suspendedShards: Set<Int> = []

    private let time = ManualTime()
    private let wakeFlag = WakeFlag()
    private let services: NodeServices
    private let shards: [Shard]
    private var connectionCount: UInt64 = 0

    package init(_ options: NodeOptions, seed: UInt64, logger: Logger) throws(RewriteError) {
        services = NodeServices(options, access: nil, time: time, logger: logger)
        let mailboxes = (0..<options.shards).map { _ in Mailbox() }
        var shards: [Shard] = []
        for (index, mailbox) in mailboxes.enumerated() {
            mailbox.wake = { [wakeFlag] in wakeFlag.isSet.store(true, ordering: .relaxed) }
            let context = services.makeContext(
                index: index, of: mailboxes.count, settings: options.mqtt,
                random: RandomSource(seed: seed &+ UInt64(index)))
            shards.append(
                try Shard(
                    context: context, node: services, options: options, mailboxes: mailboxes, persistence: nil,
                    forwarding: nil))
        }
        Shard.connect(shards)
        self.shards = shards
    }

    deinit { for shard in shards { shard.end() } }

    package var sessionCount: Int { services.registry.count }

    /// A counter by its metric name, summed over the shards.
    package func metric(_ name: String) -> Int {
        shards.flatMap(\.counters.metrics).reduce(0) { $0 + ($1.name == name ? $1.value : 0) }
    }

    /// Serves a transport on a shard.
    /// - Returns: the receiver of its bytes and events, to be called within ``tick(_:_:)``.
    package func accept(_ transport: Transport, listener: ListenerContext, on index: Int) -> any TransportDelegate {
        connectionCount += 1
        let endpoints = Endpoints(
            number: connectionCount, peerHost: "127.0.0.1", peerPort: Int(connectionCount), localName: "embedded")
        return tick(index) { shards[index].accept(transport, endpoints: endpoints, listener: listener) }
    }

    /// Runs one tick of a shard, with `events` in the place of its sockets' events.
    package func tick<Result>(_ index: Int, _ events: () -> Result) -> Result {
        let shard = shards[index]
        shard.beginTick()
        shard.drainMailbox()
        defer { shard.endTick() }
        return events()
    }

    /// Runs ticks until no shard wakes another.
    package func run() {
        repeat {
            wakeFlag.isSet.store(false, ordering: .relaxed)
            for index in runningShards { tick(index) {} }
        } while wakeFlag.isSet.load(ordering: .relaxed)
    }

    /// Moves the clock, with a timer tick at each interval.
    package func advance(milliseconds: Int64) {
        var now = time.elapsedMilliseconds.load(ordering: .relaxed)
        let end = now + milliseconds
        while now < end {
            now = min(end, (now / Self.timerInterval + 1) * Self.timerInterval)
            time.elapsedMilliseconds.store(now, ordering: .relaxed)
            if now % Self.timerInterval == 0 { for index in runningShards { tick(index, shards[index].timerTick) } }
            run()
        }
    }

    private var runningShards: [Int] { shards.indices.filter { !suspendedShards.contains($0) } }
}
