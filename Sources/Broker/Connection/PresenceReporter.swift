import MQTTCodec

/// Tells rules and `$SYS` subscribers of connections that start and end. Confined to its shard. [ADR-0067]
final class PresenceReporter {
    private let ruleEvents: ClientRuleEvents
    private let systemEvents: ClientSystemEvents
    private let order: (any PresenceOrdering)?
    private let context: ShardContext

    init(
        ruleEvents: ClientRuleEvents, systemEvents: ClientSystemEvents, order: (any PresenceOrdering)?,
        context: ShardContext
    ) {
        self.ruleEvents = ruleEvents
        self.systemEvents = systemEvents
        self.order = order
        self.context = context
    }

    var hasListeners: Bool { ruleEvents.wantsPresence || systemEvents.wantsPresence }

    /// Whether the rows of the session's events have to share a batch with the next change of its record.
    func commitsWithRecord(of session: Session) -> Bool { order?.commitsWithRecord(of: session) ?? false }

    /// - Parameter isRepeated: see ``PresenceEvent/Start/isRepeated``.
    func connected(_ connection: Connection, _ session: Session, isRepeated: Bool = false) {
        guard isNeeded, let packet = connection.terms.connect else { return }
        let start = PresenceEvent.Start(
            keepAlive: packet.keepAlive, isCleanStart: packet.cleanStart, expiryInterval: session.expiryInterval,
            properties: packet.properties, receiveMaximum: connection.writer.limits.receiveMaximum,
            isBridge: connection.terms.isBridge, mountpoint: session.mountpoint, isRepeated: isRepeated)
        report(.start(start), connection, session)
    }

    func disconnected(_ connection: Connection, _ session: Session, reason: String, detail: String?) {
        guard isNeeded else { return }
        let end = PresenceEvent.End(
            reason: reason, detail: detail, properties: connection.terms.disconnectProperties, at: context.wall)
        report(.end(end), connection, session)
    }

    /// Runs the rules, and publishes the `$SYS` message.
    /// - Parameter epoch: under which the node holds the session; nil without peers.
    func raise(_ event: PresenceEvent, epoch: UInt64?) {
        ruleEvents.raise(event)
        systemEvents.raise(event, epoch: epoch)
    }

    private var isNeeded: Bool { hasListeners || order?.hasOpenEvents == true }

    private func report(_ change: PresenceEvent.Change, _ connection: Connection, _ session: Session) {
        let event = PresenceEvent(change, of: connection.summary, in: session)
        if let order { order.report(event, of: session) } else { raise(event, epoch: nil) }
    }
}
