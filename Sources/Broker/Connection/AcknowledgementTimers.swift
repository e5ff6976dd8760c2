/// How far one connection's messages had been sent at the previous retry.
struct RetryState {
    fileprivate var lastSequence: UInt64 = 0
}

/// Acts on acknowledgements that do not come: `mqtt.retry_interval` and `mqtt.await_rel_timeout`. Confined to its shard.
final class AcknowledgementTimers {
    private let context: ShardContext
    private let connections: ConnectionTable
    private let delivery: Delivery
    private let inboundFlows: (any InboundFlowRecording)?
    /// Monotonic milliseconds.
    private var nextRetry: Int64 = 0
    private var nextReleaseCheck: Int64 = 0

    init(
        connections: ConnectionTable, delivery: Delivery, inboundFlows: (any InboundFlowRecording)?,
        context: ShardContext
    ) {
        self.context = context
        self.connections = connections
        self.delivery = delivery
        self.inboundFlows = inboundFlows
    }

    func timerTick() {
        let (now, retryInterval, timeout) = (
            context.now, context.settings.retryInterval, context.settings.awaitReleaseTimeout
        )
        if retryInterval != .max, now >= nextRetry {
            nextRetry = now + retryInterval
            for connection in connections.all { retry(connection) }
        }
        if timeout != .max, now >= nextReleaseCheck {
            // A flow expires at most a tenth late.
            nextReleaseCheck = now + timeout / 10
            for case let session? in connections.all.lazy.map(\.session) {
                expireFlows(of: session, until: now - timeout)
            }
        }
    }

    /// The intervals may have become shorter.
    func settingsChanged() {
        let interval = context.settings.retryInterval
        if interval != .max { nextRetry = min(nextRetry, context.now + interval) }
        nextReleaseCheck = min(nextReleaseCheck, context.now)
    }

    /// Resends, in order, what was already unacknowledged at the previous retry. MQTT 5 forbids it. [MQTT-4.4.0-1]
    private func retry(_ connection: Connection) {
        guard let session = connection.session, connection.state == .connected, !connection.isV5,
            !session.inflight.hasResends
        else { return }
        let last = connection.retry.lastSequence
        connection.retry.lastSequence = session.inflight.lastSequence
        guard last > 0, session.inflight.count > 0 else { return }
        for entry in session.inflight.unanswered(upTo: last) {
            guard connection.writer.hasRoom else { return }
            delivery.resend(entry, session: session, writer: connection.writer)
        }
    }

    /// Forgets the QoS 2 messages whose PUBREL has not come.
    private func expireFlows(of session: Session, until time: Int64) {
        guard session.awaitingRelease.count > 0 else { return }
        let expired = session.awaitingRelease.removeAll(before: time)
        if session.isPersistent { for identifier in expired { inboundFlows?.endInboundFlow(identifier, of: session) } }
        context.counters.droppedAwaitingRelease.add(expired.count)
        session.statistics.releaseTimeouts += expired.count
    }
}
