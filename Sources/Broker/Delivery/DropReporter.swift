/// Counts dropped messages and raises their rule events. Confined to its shard.
final class DropReporter {
    private let counters: ShardCounters
    private let rules: RuleStage

    init(counters: ShardCounters, rules: RuleStage) {
        self.counters = counters
        self.rules = rules
    }

    /// A message did not reach one session.
    @inline(never)
    func dropped(_ message: MessageView, as delivery: DeliveryTraits, session: Session, reason: DropReason) {
        session.statistics.countDropped(reason)
        counters.countDropped(reason)
        if rules.wantsDeliveryDropped { rules.deliveryDropped(message, as: delivery, session: session, reason: reason) }
    }

    func dropped(_ queued: QueuedMessage, session: Session, reason: DropReason) {
        let delivery = DeliveryTraits(
            qos: queued.qos, isRetained: queued.isRetained, identifier: queued.identifiers.first)
        withExtendedLifetime(queued.message) {
            dropped(queued.message.view, as: delivery, session: session, reason: reason)
        }
    }

    /// The same for a session that belongs to another thread.
    func dropped(_ queued: QueuedMessage, clientID: String, reason: DropReason) {
        guard rules.wantsDeliveryDropped else { return counters.countDropped(reason) }
        dropped(queued, session: Session(placeholderFor: clientID), reason: reason)
    }

    /// A message was dropped before a session was chosen for it.
    @inline(never)
    func dropped(_ message: MessageView, reason: MessageDropReason) {
        counters.countMessagesDropped(reason)
        if rules.wantsDropped { rules.messageDropped(message, reason: reason.text) }
    }

    func dropped(_ message: Message, reason: MessageDropReason) {
        withExtendedLifetime(message) { dropped(message.view, reason: reason) }
    }
}
