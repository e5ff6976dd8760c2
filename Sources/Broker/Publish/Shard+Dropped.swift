/// Counts dropped messages and raises their events.
extension Shard {
    func dropped(_ queued: QueuedMessage, session: Session, reason: DropReason) {
        let delivery = DeliveryTraits(
            qos: queued.qos, isRetained: queued.isRetained, identifier: queued.identifiers.first)
        withExtendedLifetime(queued.message) {
            dropped(queued.message.view, as: delivery, session: session, reason: reason)
        }
    }

    @inline(never)
    func dropped(_ message: MessageView, as delivery: DeliveryTraits, session: Session, reason: DropReason) {
        session.statistics.countDropped(reason)
        counters.countDropped(reason)
        if rules.wantsDeliveryDropped {
            rules.deliveryDropped(message, as: delivery, session: session, reason: reason)
        }
    }

    func dropped(_ stored: StoredMessageCodec.Decoded, _ note: StoredNote, session: Session, reason: DropReason) {
        let delivery = DeliveryTraits(
            qos: note.qos, isRetained: note.isRetained, identifier: stored.target?.identifiers.first ?? note.identifier)
        withView(of: stored, needsPublisher: rules.wantsDeliveryDropped) {
            dropped($0, as: delivery, session: session, reason: reason)
        }
    }

    // MARK: Without a session

    @inline(never)
    func dropped(_ message: MessageView, reason: MessageDropReason) {
        counters.countMessagesDropped(reason)
        if rules.wantsDropped { rules.messageDropped(message, reason: reason.text) }
    }

    func dropped(_ message: Message, reason: MessageDropReason) {
        withExtendedLifetime(message) { dropped(message.view, reason: reason) }
    }

    func dropped(_ stored: StoredMessageCodec.Decoded, reason: MessageDropReason) {
        withView(of: stored, needsPublisher: rules.wantsDropped) { dropped($0, reason: reason) }
    }

    private func withView(of stored: StoredMessageCodec.Decoded, needsPublisher: Bool, _ body: (MessageView) -> Void) {
        let publisher = needsPublisher ? stored.makePublisher() : nil
        var view = stored.view
        view.publisher = publisher
        withExtendedLifetime(publisher) { body(view) }
    }
}
