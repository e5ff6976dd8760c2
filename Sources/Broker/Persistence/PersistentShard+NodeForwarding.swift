import Buffers
import Cluster

extension PersistentShard: NodeForwarding {
    func forward(_ message: MessageView, _ publication: inout Publication, route: Route) {
        let storing = message.traits.qos > 0 ? route.storedNodes : 0
        let others = route.remoteNodes & ~(storing | route.absentNodes)
        unretainedLinks?._withUnsafeGuaranteedRef { $0.append(message, to: others, withPublisher: $0.needsPublisher) }
        if storing != 0 {
            let storage = effect { links?.append(message, &publication, keptBy: storing, absent: route.absentNodes) }
            publication.storage.formUnion(storage)
        }
        if route.absentNodes != 0, message.traits.qos == 0 { core.drops.dropped(message, reason: .nodeDown) }
    }

    func forward(
        _ message: MessageView, _ publication: inout Publication, group: GroupSnapshot, to slot: Int, passes: UInt8,
        isRelayed: Bool
    ) {
        let storage = effect {
            links?.append(
                message, &publication, group: group.group, passes: passes, to: slot, isKept: group.isStored(on: slot),
                isMail: isRelayed)
        }
        publication.storage.formUnion(storage)
    }

    func queue(_ message: MessageView, group: SharedGroup, for slot: Int) -> StorageEffect {
        effect { links?.store(message, group: group, for: slot) }
    }

    func forward(retained message: MessageView, _ stamp: RetainedStamp) { links?.append(retained: message, stamp) }
    func forward(deletionOf topic: Bytes, _ stamp: RetainedStamp) { links?.append(deleted: topic, stamp) }

    func isDeliveredHere(_ message: MessageView, _ publication: inout Publication) -> Bool {
        guard publication.flow != 0, node.received.isOpen(publication.flow, message, now: now) else { return false }
        // The acknowledgement waits for whichever shard stores it.
        durable?.requireCommitted()
        publication.storage.formUnion(awaitShards(otherShards, isRelayed: false))
        return true
    }

    func mailboxDrained() { if let hub = links?.hub, hub.isPressing { hub.relieve() } }
    func postBatches() { links?.post() }
    var hasUnpostedBatches: Bool { links?.isUsed ?? false }
    func updateCongestion() { _ = links?.lookAtCongestion() }
}
