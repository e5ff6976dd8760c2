import Buffers
import MQTTCodec

/// What is written gathers in one buffer and leaves at the end of the tick.
extension Connection {
    /// Appends the packet that `body` writes to the out-buffer, which leaves at the end of the tick.
    @inline(__always)
    func write(_ type: PacketType, _ body: (OutputBuffer) -> Void) {
        guard phase != .closed else { return }
        shard.counters.sent(type)
        sent.packets &+= 1
        (uncountedOut ?? beginOutput())._withUnsafeGuaranteedRef { body($0) }
        shard.markDirty(self)
    }

    /// Appends the packet that `body` writes, if it is no larger than the client takes: a PUBLISH is measured before it is
    /// written, an acknowledgement of one is smaller than any sensible limit, all else goes this way.
    /// [MQTT-3.1.2-24] [MQTT-3.1.2-25]
    /// - Returns: false when nothing was written.
    @discardableResult
    func writeWithinLimit(_ type: PacketType, _ body: (OutputBuffer) -> Void) -> Bool {
        guard phase != .closed else { return false }
        let buffer = out ?? beginOutput().takeUnretainedValue()
        let before = buffer.count
        body(buffer)
        guard buffer.count - before <= maximumPacketSize else {
            buffer.truncate(to: before)
            return false
        }
        shard.markDirty(self)
        shard.counters.sent(type)
        sent.packets &+= 1
        return true
    }

    /// - Returns: the new ``out``.
    private func beginOutput() -> Unmanaged<OutputBuffer> {
        let buffer = shard.takeBuffer()
        out = buffer
        return Unmanaged.passUnretained(buffer)
    }

    /// Bytes that the client has not taken yet.
    @inline(__always)
    var backlog: Int { (uncountedOut.map { $0._withUnsafeGuaranteedRef { $0.count } } ?? 0) + heldBytes }

    /// Writes what has gathered; called once per tick, and when the transport has room again.
    func flush() {
        isDirty = false
        if isHeld || heldCount > 0, let durable = shard.durable, durable.holdBack(self) { return }
        if released != nil {
            writeReleased()
            // What has been sent behind them may have to wait for the log in its turn.
            guard released == nil, !isHeld else { return }
        }
        guard let buffer = out else { return }
        // NIO reads what is left when a write fails, which may lead here again.
        guard give(buffer) != nil, out === buffer else { return }
        if buffer.count < highWaterMark { endBacklogPause() }
        guard buffer.isEmpty else { return }
        out = nil
        shard.giveBack(buffer)
        goOnAfterFlush()
    }

    /// Gives the socket what it takes of these bytes.
    /// - Returns: how many it took; nil when the connection has ended.
    @inline(__always)
    func give(_ buffer: OutputBuffer) -> Int? {
        let before = buffer.count
        guard transport.write(buffer) else {
            peerEnded("tcp_closed")
            return nil
        }
        let taken = max(0, before - buffer.count)
        shard.counters.bytesSent.add(taken)
        sent.bytes &+= taken
        if taken > 0 { lastTaken = shard.now }
        if !buffer.isEmpty, !isStalled { noteStall() }
        return taken
    }

    @inline(__always)
    func endBacklogPause() {
        guard isPausedByBacklog else { return }
        isPausedByBacklog = false
        shard.resumeReading(self)
    }

    /// All is written: the end, if it waited for that, or what waits for room.
    @inline(__always)
    func goOnAfterFlush() {
        if closesAfterFlush {
            finishAfterLastWords()
        } else {
            sendWaiting()
        }
    }

    func transportWritable() {
        guard isHeld || heldCount > 0 || released != nil else { return flush() }
        writeReleased()
        // What waits for the log is looked at when the tick ends.
        if out != nil { shard.markDirty(self) }
    }

    @inline(never)
    private func noteStall() {
        lastTaken = shard.now
        isStalled = true
        shard.stalled.append(self)
    }

    /// Ends a connection whose socket has been full for `tcp_options.send_timeout` without its client taking a byte.
    /// - Returns: whether it is to be looked at again.
    func checkStall() -> Bool {
        guard phase != .closed, (released ?? out).map({ !$0.isEmpty }) ?? false else {
            isStalled = false
            return false
        }
        if transport.hasSentMore() { lastTaken = shard.now }
        guard shard.now - lastTaken >= sendTimeout else { return true }
        isStalled = false
        shard.counters.sendTimeouts.add(1)
        transportClosed("send_timeout")
        return false
    }
}
