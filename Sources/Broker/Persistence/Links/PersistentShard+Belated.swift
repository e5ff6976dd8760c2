import Buffers

/// Messages that another node has queued for this node's persistent sessions while it was down.
extension PersistentShard {
    func deliverBelated(_ message: MessageView, _ belated: Belated, route: Route) {
        var publication = Publication()
        deliverBelated(message, &publication, belated, route: route, epoch: .max)
        guard route.storedShards != 0 else { return }
        durable?.relay(shards: route.storedShards)
        nonisolated(unsafe) let copy = publication.copy(of: message)  // immutable
        let epoch = route.epoch
        var shards = route.storedShards
        while shards != 0 {
            let target = shards.trailingZeroBitCount
            shards &= shards &- 1
            send(to: target) { $0.receiveBelated(copy, belated, epoch: epoch) }
        }
    }

    private func deliverBelated(
        _ message: MessageView, _ publication: inout Publication, _ belated: Belated, route: Route, epoch: UInt64
    ) {
        for target in route.targets where target.session.isStored && !hadElsewhere(target.session, belated) {
            withUnsafePointer(to: target) { core.delivery.deliver(message, &publication, target: $0, epoch: epoch) }
        }
    }

    /// Whether a session that came here later got the message on its previous node.
    private func hadElsewhere(_ session: Session, _ belated: Belated) -> Bool {
        guard let place = FormerPlace.of(session), let links else { return false }
        return place.had(belated, links.hub.turns)
    }

    private func receiveBelated(_ message: Message, _ belated: Belated, epoch: UInt64) {
        withExtendedLifetime(message) {
            var publication = Publication(message)
            core.routes.route(for: message.view.topic)._withUnsafeGuaranteedRef {
                deliverBelated(message.view, &publication, belated, route: $0, epoch: epoch)
            }
            core.pipeline.deliverToLeaving(message.view, &publication, epoch: epoch) { !hadElsewhere($0, belated) }
        }
    }
}
