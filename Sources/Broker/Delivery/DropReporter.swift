import MQTTCodec

/// Counts dropped messages, raises their rule events, and reports the sessions that lose messages. Confined to its shard.
final class DropReporter {
    private let context: ShardContext
    private let counters: ShardCounters
    private let rules: RuleEvents
    private let alarms: SessionLossAlarms
    /// Since the last report.
    private var losses = SessionLosses()

    init(rules: RuleEvents, alarms: SessionLossAlarms, context: ShardContext) {
        self.context = context
        counters = context.counters
        self.rules = rules
        self.alarms = alarms
    }

    /// A message did not reach one session.
    /// - Parameter cause: for a full queue, where the session does not show it.
    @inline(never)
    func dropped(
        _ message: MessageView, as delivery: DeliveryTraits, session: Session, reason: DropReason,
        cause: LossCause? = nil
    ) {
        count(1, of: session, reason: reason, cause: cause)
        if rules.wantsDeliveryDropped { rules.deliveryDropped(message, as: delivery, session: session, reason: reason) }
    }

    func dropped(_ queued: QueuedMessage, session: Session, reason: DropReason, cause: LossCause? = nil) {
        let delivery = DeliveryTraits(
            qos: queued.qos, isRetained: queued.isRetained, identifier: queued.identifiers.first)
        withExtendedLifetime(queued.message) {
            dropped(queued.message.view, as: delivery, session: session, reason: reason, cause: cause)
        }
    }

    /// The same for a session that belongs to another thread.
    func dropped(_ queued: QueuedMessage, clientID: String, reason: DropReason) {
        guard !rules.wantsDeliveryDropped else {
            return dropped(queued, session: Session(placeholderFor: clientID), reason: reason, cause: .queueFull)
        }
        counters.countDropped(reason)
        if reason == .queueFull { losses.add(1, .queueFull, clientID: clientID) }
    }

    /// The subscriber has answered with a failure code, so the message is not sent again. [MQTT-4.4.0-2]
    /// - Parameter entry: nil for a message of an earlier connection that has not been read from the session log yet.
    @inline(never)
    func refused(_ entry: InflightEntry?, with code: ReasonCode, session: Session) {
        count(1, of: session, reason: .refused, cause: nil)
        guard rules.wantsDeliveryDropped, let entry, let message = entry.message else { return }
        withExtendedLifetime(message) {
            rules.deliveryRefused(message.view, as: entry.delivery, session: session, code: code)
        }
    }

    /// The session log dropped messages from a full queue, and did not send them along.
    /// - Parameter session: nil if this shard no longer holds it.
    func droppedInLog(_ dropped: Int, of session: Session?) {
        count(
            dropped, of: session ?? Session(placeholderFor: ""), reason: .queueFull,
            cause: session == nil ? .queueFull : nil)
    }

    private func count(_ count: Int, of session: Session, reason: DropReason, cause: LossCause?) {
        session.statistics.countDropped(reason, count)
        counters.countDropped(reason, count)
        // The other reasons are what the configuration or the client asked for.
        guard reason == .queueFull || reason == .tooLarge else { return }
        let cause = reason == .tooLarge ? .tooLarge : cause ?? Self.causeOfFullQueue(session)
        session.statistics.lastLoss = (context.wall, cause)
        losses.add(count, cause, clientID: session.clientID, sessionID: session.id)
    }

    private static func causeOfFullQueue(_ session: Session) -> LossCause {
        guard let writer = session.writer else { return .offline }
        return session.hasWindow(on: writer) || !writer.hasRoom ? .slowReader : .inflightFull
    }

    /// A session has expired with these messages, which are counted as dropped when they are deleted.
    func sessionExpired(of clientID: String, messages: Int) {
        alarms.expiries.add(clientID: clientID, messages: messages)
    }

    /// In the timer's tick.
    func reportLosses() {
        if !losses.isEmpty { alarms.add(exchange(&losses, with: SessionLosses()), now: context.now) }
    }

    /// A message was dropped before a session was chosen for it.
    @inline(never)
    func dropped(_ message: MessageView, reason: MessageDropReason) {
        counters.countMessagesDropped(reason)
        // A message that fails these has not been counted as published either. [EMQX: topic metrics]
        if reason != .validationFailed, reason != .transformationFailed {
            context.countedTopics?.find(message.topic)?.countDropped()
        }
        if rules.wantsDropped { rules.messageDropped(message, reason: reason.text) }
    }

    /// Counts a message that has reached no subscriber, unless a rule consumes it. [EMQX metrics: messages.dropped]
    /// - Returns: false if a rule consumes it.
    @discardableResult @inline(never)
    func foundNoSubscriber(_ message: MessageView, on route: Route) -> Bool {
        if let runner = route.rules, runner.consumes, !message.traits.bypassesHooks { return false }
        if !message.topic.starts(with: "$SYS/".utf8) { counters.countMessagesDropped(.noSubscribers) }
        if route.isCounted { context.countedTopics?.find(message.topic)?.countDropped() }
        if rules.wantsDropped { rules.messageDropped(message, reason: MessageDropReason.noSubscribers.text) }
        return true
    }

    func dropped(_ message: Message, reason: MessageDropReason) {
        withExtendedLifetime(message) { dropped(message.view, reason: reason) }
    }
}
