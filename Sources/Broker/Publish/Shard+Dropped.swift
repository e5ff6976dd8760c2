/// Why a message did not reach a session. Names as EMQX's `delivery.dropped.*`.
enum DropReason {
    case noLocal, queueFull, expired, qos0, tooLarge

    var text: StaticString {
        switch self {
        case .noLocal: "no_local"
        case .queueFull: "queue_full"
        case .expired: "expired"
        case .qos0: "qos0_msg"
        case .tooLarge: "too_large"
        }
    }
}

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
}
