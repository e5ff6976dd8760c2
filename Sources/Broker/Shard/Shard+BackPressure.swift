import MQTTCodec

/// Clients that are not read from for a while.
extension Shard {
    /// Stops reading from a publisher until the shards and sinks that it feeds have caught up.
    func pause(_ connection: Connection) {
        guard !connection.isPausedByPressure else { return }
        connection.isPausedByPressure = true
        connection.transport.pauseReading()
        paused.append(connection)
    }

    /// Whether a message is certain to go to none of the ``overfullNodes``, nor into a log that is behind.
    /// - Parameter route: nil for one that is delayed.
    func hasRoom(for packet: PublishView, on route: Route?) -> Bool {
        guard let route else { return !isLogBehind }
        // What is retained, for a group or republished may go anywhere.
        guard !packet.isRetained, route.groups.isEmpty, route.rules?.mayWait != false else { return false }
        guard route.remoteNodes & overfullNodes == 0 else { return false }
        return !isLogBehind || packet.qos == .atMostOnce || !route.isStored && route.storedNodes == 0
    }

    /// Pauses a publisher before its message instead of behind it.
    func awaitRoom(_ connection: Connection) {
        connection.isAwaitingRoom = true
        pause(connection)
    }

    /// Stops reading from a client that has sent more than its listener takes, until it may go on.
    func throttle(_ connection: Connection) {
        guard !connection.isPausedByRate, let limiter = connection.limiter else { return }
        connection.isPausedByRate = true
        connection.transport.pauseReading()
        limiter.hold(now: now)
        throttledUntil = throttled.isEmpty ? limiter.resumesAt : min(throttledUntil, limiter.resumesAt)
        throttled.append(connection)
    }

    func resumeThrottled() {
        if now >= throttledUntil {
            let waiting = throttled
            throttled.removeAll(keepingCapacity: true)
            throttledUntil = .max
            for connection in waiting where connection.phase != .closed {
                let resumesAt = connection.limiter?.resumesAt ?? 0
                if resumesAt > now {
                    throttledUntil = min(throttledUntil, resumesAt)
                    throttled.append(connection)
                } else {
                    connection.isPausedByRate = false
                    resumeBehindTick(connection)
                }
            }
        }
        if !throttled.isEmpty { node.scheduleWake(of: self) }
    }

    func resumePaused() {
        var stillCongested: UInt64 = 0
        var candidates = congestedShards
        while candidates != 0 {
            let shard = candidates.trailingZeroBitCount
            candidates &= candidates &- 1
            if node.shards[shard].mailbox.backlog.load(ordering: .relaxed) > Mailbox.highWaterMark / 2 {
                stillCongested |= 1 << UInt64(shard)
            }
        }
        congestedShards = stillCongested
        let nodesAreCongested = links.map { $0.lookAtCongestion() } ?? false
        guard stillCongested == 0, !nodesAreCongested, !isLogBehind, !rules.isCongested else {
            // The other side drains within milliseconds; look again soon, also when nothing else wakes this loop.
            node.scheduleWake(of: self)
            return
        }
        let waiting = paused
        paused.removeAll(keepingCapacity: true)
        for connection in waiting {
            connection.isPausedByPressure = false
            connection.isAwaitingRoom = false
            resumeBehindTick(connection)
        }
    }

    /// The tick has written all: what comes of the packets that have waited needs another one.
    private func resumeBehindTick(_ connection: Connection) {
        connection.resumeIfPossible()
        wake()
    }
}
