import Buffers
import Listeners
import MQTTCodec

/// Pauses the clients that ``PublishAdmission`` does not admit or that exceed a rate limit, and resumes them. Confined to its
/// shard.
final class FlowControl {
    private let context: ShardContext
    private let congestion: Congestion
    private let admission: PublishAdmission
    private let pipeline: PublishPipeline
    private let scheduler: TaskScheduler
    private var throttled: [Connection] = []
    /// Monotonic milliseconds at which the first throttled client may resume.
    private var throttledUntil: Int64 = 0

    init(admission: PublishAdmission, pipeline: PublishPipeline, scheduler: TaskScheduler, context: ShardContext) {
        self.context = context
        congestion = context.congestion
        self.admission = admission
        self.pipeline = pipeline
        self.scheduler = scheduler
    }

    /// Pauses a publisher before a message that would be lost or would stall the session log. Sinks, shards and links that
    /// are not overfull have room for what has been read, so they pause it after the message.
    /// - Parameters:
    ///   - route: nil for a delayed message.
    ///   - beginsFlow: its effects should share one commit with a QoS 2 flow.
    /// - Returns: false if it is paused.
    @inline(never)
    func admit(
        topic: Bytes, qos: UInt8, isRetained: Bool, payloadBytes: Int, route: Route?, beginsFlow: Bool,
        from connection: Connection
    ) -> Bool {
        var demand = admission.demand(of: route, topic: topic, qos: qos, isRetained: isRetained)
        // Other clients' messages have caused broadcasts by these rules, which this one's may not.
        if beginsFlow || congestion.isBroadcastQueueLong, admission.isChargedForBroadcasts(.init(demand.rules)) {
            demand.isBroadcast = true
        }
        let sink = qos == 0 ? nil : admission.overfullSink(of: demand.rules)
        demand.rules = nil
        demand.shards = 0
        demand.isLarge = payloadBytes >= LargeMessageWindow.minPayload
        demand.nodes &= congestion.overfullNodes
        guard let obstacle = sink ?? admission.obstacle(to: demand) else { return true }
        pause(connection, for: sink == nil ? .noRoom : .overfullSink, until: obstacle)
        return false
    }

    /// Pauses a publisher after its current message, whose route is congested.
    @inline(never)
    func pause(_ connection: Connection, on route: Route, isRetained: Bool) {
        if let obstacle = admission.obstacle(to: admission.demand(of: route, isRetained: isRetained)) {
            pause(connection, until: obstacle)
        }
    }

    /// Pauses a client after its current packet. A full queue refuses its next messages instead.
    func pause(_ connection: Connection, until obstacle: PublishAdmission.Obstacle) {
        switch obstacle {
        case .rules, .sink: pause(connection, for: .fullSink, until: obstacle)
        case .fullQueue: break
        case .broadcasts: pause(connection, for: .broadcast, until: obstacle)
        case .unwritableStorage, .log, .largeMessages, .link, .shard:
            pause(connection, for: .congestion, until: obstacle)
        }
    }

    /// Pauses a client for a moment, after which its current packet is parsed again.
    func retry(_ connection: Connection) {
        connection.pause(for: .noRoom)
        scheduler.postpone { [unowned self] in resume(connection, from: .noRoom) }
    }

    /// Handles a packet other than PUBLISH, and charges the client for the broadcasts that rules derive from its events.
    @inline(__always)
    func chargeEvents(to connection: Connection, _ handle: () throws(ProtocolViolation) -> Void)
        throws(ProtocolViolation)
    {
        guard congestion.broadcasts != nil, connection.state == .connected else { return try handle() }
        pipeline.publishEvents()
        guard connection.state == .connected else { return }
        try handle()
        // A packet that is parsed again has its events then.
        guard pipeline.hasDeferred, connection.parsesPackets else { return }
        let demand = PublishAdmission.Demand(isBroadcast: pipeline.publishDeferred().storage.contains(.broadcast))
        if let obstacle = admission.obstacle(to: demand) { pause(connection, until: obstacle) }
    }

    /// Pauses a client until its rate limit allows more.
    func throttle(_ connection: Connection) {
        guard !connection.pauseReasons.contains(.rateLimit), let limiter = connection.limiter else { return }
        connection.pause(for: .rateLimit)
        limiter.hold(now: context.now)
        throttledUntil = throttled.isEmpty ? limiter.resumesAt : min(throttledUntil, limiter.resumesAt)
        throttled.append(connection)
    }

    /// Resumes the clients whose rate limit allows more. At the end of a tick.
    @inline(__always)
    func endTick() { if !throttled.isEmpty { resumeThrottled() } }

    func removeAll() { throttled = [] }

    private func pause(_ connection: Connection, for reason: PauseReasons, until obstacle: PublishAdmission.Obstacle) {
        guard !connection.pauseReasons.contains(reason) else { return }
        connection.pause(for: reason)
        if connection.isPausedBySink { connection.scheduleReadAhead() }
        admission.wait(for: obstacle) {
            connection.clearPause(reason)
            connection.resumeIfPossible()
        }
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
