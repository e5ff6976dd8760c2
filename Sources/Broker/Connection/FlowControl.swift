import Buffers
import Listeners
import MQTTCodec

/// Pauses publishers whose messages cannot be taken fast enough, and clients that exceed a rate limit, and resumes them.
/// Confined to its shard.
final class FlowControl {
    private let context: ShardContext
    private let congestion: Congestion
    private let rules: RuleStage
    private let outboxes: Outboxes
    private let scheduler: TaskScheduler
    private let forwarding: (any NodeForwarding)?
    /// Paused until the shards, links and WAL have caught up.
    private var paused: [Connection] = []
    /// Paused until the sinks of these rules have room, or the rules change.
    private var pausedBySinks: [(rules: RuleSetRunner, installs: Int, connections: [Connection])] = []
    private var pausedByBroadcasts: [Connection] = []
    private var throttled: [Connection] = []
    /// Monotonic milliseconds at which the first throttled client may resume.
    private var throttledUntil: Int64 = 0

    init(
        rules: RuleStage, outboxes: Outboxes, scheduler: TaskScheduler, forwarding: (any NodeForwarding)?,
        context: ShardContext
    ) {
        self.context = context
        congestion = context.congestion
        self.rules = rules
        self.outboxes = outboxes
        self.scheduler = scheduler
        self.forwarding = forwarding
    }

    /// Pauses a publisher after its current message.
    /// - Parameter set: the rules that see its message. A sink may stay full for days, so it pauses only their publishers.
    func pause(_ connection: Connection, feeding set: RuleSetRunner?) {
        guard let set, rules.isCongested(set) else { return pause(connection, for: .congestion) }
        guard !connection.pauseReasons.contains(.fullSink) else { return }
        if let index = pausedBySinks.firstIndex(where: { $0.rules === set }) {
            pausedBySinks[index].connections.append(connection)
        } else {
            pausedBySinks.append((set, rules.sets.installs, [connection]))
        }
        connection.pause(for: .fullSink)
    }

    /// Pauses a publisher before its current message.
    func awaitRoom(_ connection: Connection) { pause(connection, for: [.congestion, .noRoom]) }

    /// Whether a message is certain to reach neither an overfull link nor a WAL that lags.
    /// - Parameter route: nil for a delayed message.
    func hasRoom(for packet: PublishView, on route: Route?) -> Bool {
        guard let route else { return !congestion.isLogBehind }
        // A retained or republished message may go anywhere, and may be stored at any QoS.
        guard !packet.isRetained, route.rules?.mayWait != false else { return false }
        // A group may choose any member.
        let isForGroup = !route.groups.isEmpty
        guard (isForGroup ? .max : route.remoteNodes) & congestion.overfullNodes == 0 else { return false }
        return !congestion.isLogBehind || packet.qos == .atMostOnce
            || route.storedQoS == nil && !congestion.lacksFilters && route.rules?.isStored != true && !isForGroup
    }

    /// Pauses a publisher before a message that may be queued for many persistent sessions.
    /// - Returns: false if the message is not one.
    @inline(never)
    func pauseIfBroadcast(_ connection: Connection, _ packet: PublishView, topic: Bytes, route: Route) -> Bool {
        let isStored = route.hasStoredSubscribers(qos: packet.qos.rawValue, context.settings)
        guard isStored && congestion.broadcastSessions(on: topic) > 0 || route.rules?.mayWait == true else {
            return false
        }
        pausedByBroadcasts.append(connection)
        connection.pause(for: .broadcast)
        return true
    }

    /// Pauses a client until its rate limit allows more.
    func throttle(_ connection: Connection) {
        guard !connection.pauseReasons.contains(.rateLimit), let limiter = connection.limiter else { return }
        connection.pause(for: .rateLimit)
        limiter.hold(now: context.now)
        throttledUntil = throttled.isEmpty ? limiter.resumesAt : min(throttledUntil, limiter.resumesAt)
        throttled.append(connection)
    }

    /// Whether a shard, a link or the WAL still cannot keep up.
    func isAnyBehind() -> Bool {
        outboxes.updateCongestion()
        forwarding?.updateCongestion()
        return congestion.shards != 0 || congestion.nodes != 0 || congestion.isLogBehind
    }

    /// Resumes the clients that may continue. The last step of a tick.
    @inline(__always)
    func endTick() {
        if hasPaused { resumePaused() }
        if !pausedByBroadcasts.isEmpty { resumeBroadcasters() }
        if !throttled.isEmpty { resumeThrottled() }
    }

    func removeAll() { (paused, pausedBySinks, pausedByBroadcasts, throttled) = ([], [], [], []) }

    private var hasPaused: Bool { !paused.isEmpty || !pausedBySinks.isEmpty }

    private func pause(_ connection: Connection, for reasons: PauseReasons) {
        guard !connection.pauseReasons.isSuperset(of: reasons) else { return }
        if !connection.pauseReasons.contains(.congestion) { paused.append(connection) }
        connection.pause(for: reasons)
    }

    private func resumePaused() {
        if !isAnyBehind() {
            for connection in exchange(&paused, with: []) { resume(connection, from: [.congestion, .noRoom]) }
        }
        while let index = pausedBySinks.firstIndex(where: {
            $0.installs != rules.sets.installs || !rules.isCongested($0.rules)
        }) {
            for connection in pausedBySinks.remove(at: index).connections { resume(connection, from: .fullSink) }
        }
        // Nothing else may wake the shard.
        if hasPaused { scheduler.wakeSoon() }
    }

    /// The log's confirmation wakes the shard. A publisher that pauses again goes to the end, so they take turns.
    private func resumeBroadcasters() {
        var waiting = exchange(&pausedByBroadcasts, with: [])[...]
        while !congestion.isBroadcastBehind, let connection = waiting.popFirst() {
            resume(connection, from: .broadcast)
        }
        pausedByBroadcasts.insert(contentsOf: waiting, at: 0)
    }

    private func resumeThrottled() {
        if context.now >= throttledUntil {
            let waiting = throttled
            throttled.removeAll(keepingCapacity: true)
            throttledUntil = .max
            for connection in waiting where !connection.state.hasEnded {
                let resumesAt = connection.limiter?.resumesAt ?? 0
                if resumesAt > context.now {
                    throttledUntil = min(throttledUntil, resumesAt)
                    throttled.append(connection)
                } else {
                    resume(connection, from: .rateLimit)
                }
            }
        }
        if !throttled.isEmpty { scheduler.wakeSoon() }
    }

    private func resume(_ connection: Connection, from reasons: PauseReasons) {
        connection.clearPause(reasons)
        connection.resumeIfPossible()
        // This tick has flushed already, so the output of the resumed packets needs another.
        scheduler.wake()
    }
}
