import Buffers

/// Messages that are kept for those who subscribe later. [MQTT-3.3.1-5] [MQTT3-3.3.1-5] [MQTT3-3.3.1-7]
extension Shard {
    @inline(never)
    func retain(_ message: MessageView) {
        guard settings.retainerEnabled else { return }
        // [MQTT-3.3.1-6] [MQTT-3.3.1-7] [MQTT3-3.3.1-10] [MQTT3-3.3.1-11]
        if message.payload.count == 0 { return deleteRetained(message.topic) }
        guard message.payload.count <= settings.retainedPayloadLimit else {
            counters.retainedTooLarge.add(1)
            discardRetained(message.topic)
            return
        }
        if settings.retainedExpiryInterval > 0, !message.traits.hasExpiry {
            var expiring = message
            expiring.traits.expiresAt = wall + settings.retainedExpiryInterval
            store(retained: Message.make(copying: expiring))
            return
        }
        // A copy of its own: what waits in queues is counted for as long as it is there.
        store(retained: Message.make(copying: message))
    }

    func deleteRetained(_ topic: Bytes) {
        let stamp = node.retained.remove(topic, wall: wall) { persistRetainedRemoval(topic, $0, wasThere: $1) }
        if let stamp { links?.append(deleted: topic, stamp) }
        forgetOldDeletions()
    }

    /// A message that is not kept takes the place of the one before all the same: nobody gets that one for the latest.
    /// [MQTT-3.3.1-5] [MQTT3-3.3.1-7]
    private func discardRetained(_ topic: Bytes) {
        if node.retained.hasMessage(on: topic) { deleteRetained(topic) }
    }

    /// After each deletion, so that there are never too many to remember.
    func forgetOldDeletions() {
        node.retained.sweepTombstones(wall: wall, most: 2) { forgetRetainedDeletion($0) }
    }

    private func store(retained message: Message) {
        let outcome = node.retained.store(message, wall: wall) { persistRetained(message) }
        withExtendedLifetime(message) {
            switch outcome {
            case .stored(let stamp):
                counters.retained.add(1)
                if let stamp { links?.append(retained: message.view, stamp) }
            // Who waits for an answer learns that the message counts for nothing.
            case .refused: if message.traits.qos == 0 { discardRetained(message.view.topic) }
            case .full:
                counters.retainedFull.add(1)
                discardRetained(message.view.topic)
            case .tooDeep: counters.retainedTooDeep.add(1)
            case .older: break
            }
        }
    }
}
