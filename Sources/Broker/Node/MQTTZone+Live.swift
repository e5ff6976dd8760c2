extension BrokerNode {
    /// Applies a zone that differs from the active one only in `live` keys. Values announced to a connected client stay
    /// valid for it. Any thread.
    package func adopt(_ zone: MQTTZone) {
        // The shards that are made meanwhile look there.
        adoptedZone.withLock { $0 = zone }
        for shard in shards { shard.execute { $0.adopt(zone) } }
    }
}

extension Shard {
    func adopt(_ zone: MQTTZone) {
        settings = zone
        // The next looks were due by the old ones.
        if settings.retryInterval != .max { nextRetry = min(nextRetry, now + settings.retryInterval) }
        nextReleaseCheck = min(nextReleaseCheck, now)
    }
}
