import MQTTCodec

/// Clients that are not read from for a while.
extension Shard {
    /// Stops reading from a publisher until the shards and sinks that it feeds have caught up.
    /// - Parameter feedsSinks: whether rules have seen its message.
    func pause(_ connection: Connection, feedsSinks: Bool) {
        if feedsSinks, rules.isCongested { connection.waitsForSink = true }
        guard !connection.isPausedByPressure else { return }
        connection.isPausedByPressure = true
        connection.transport.pauseReading()
        paused.append(connection)
    }

    /// Whether a message is certain to go to none of the ``overfullNodes``, nor into a log that is behind.
    /// - Parameter route: nil for one that is delayed.
    func hasRoom(for packet: PublishView, on route: Route?) -> Bool {
        guard let route else { return !isLogBehind }
        // What is retained or republished may go anywhere, and be stored at any QoS.
        guard !packet.isRetained, route.rules?.mayWait != false else { return false }
        // Any member of a group may be chosen.
        let isForGroup = !route.groups.isEmpty
        guard (isForGroup ? .max : route.remoteNodes) & overfullNodes == 0 else { return false }
        return !isLogBehind || packet.qos == .atMostOnce || !route.isStored && route.storedNodes == 0 && !isForGroup
    }

    /// Pauses a publisher before its message instead of behind it.
    func awaitRoom(_ connection: Connection) {
        connection.isAwaitingRoom = true
        pause(connection, feedsSinks: false)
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

    /// Shards, links and the log catch up within moments. A sink may not for days: that holds only those who feed one.
    func resumePaused() {
        if !isAnyBehind() {
            let isSinkFull = rules.isCongested
            let waiting = isSinkFull ? paused : pausedBySinks + paused
            paused.removeAll(keepingCapacity: true)
            if !isSinkFull { pausedBySinks = [] }
            for connection in waiting {
                if isSinkFull, connection.waitsForSink { pausedBySinks.append(connection) } else { resume(connection) }
            }
        }
        // Look again soon, also when nothing else wakes this loop.
        if hasPaused { node.scheduleWake(of: self) }
    }

    var hasPaused: Bool { !paused.isEmpty || !pausedBySinks.isEmpty }

    /// Whether a shard, a link or the log still asks publishers to wait.
    func isAnyBehind() -> Bool {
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
        return stillCongested != 0 || nodesAreCongested || isLogBehind
    }

    private func resume(_ connection: Connection) {
        connection.isPausedByPressure = false
        connection.waitsForSink = false
        connection.isAwaitingRoom = false
        resumeBehindTick(connection)
    }

    /// The tick has written all: what comes of the packets that have waited needs another one.
    private func resumeBehindTick(_ connection: Connection) {
        connection.resumeIfPossible()
        wake()
    }
}
