import NIOCore

/// Writes one member's Raft messages to a stream, which it dials when there is a message and no connection.
///
/// A failed dial drops only the messages that were queued when it began, so every message gets a dial of its own time: the first one
/// after the member's restart arrives.
///
/// `@unchecked Sendable`: the mesh's loop owns all but ``outbox`` and ``name``.
final class RaftStreamWriter: ConnectionUser, @unchecked Sendable {
    private enum State {
        case idle
        /// Dialing, or backing off before a dial.
        case connecting
        case connected(MeshConnection)
        case stopped
    }

    /// Bytes that one write gathers.
    private static let writeSize = 256 * 1024
    /// Milliseconds after 1, 2, 3 and more failed dials. Short against an election timeout.
    private static let backOff: [Int64] = [25, 50, 100, 200]

    let outbox: RaftOutbox
    let name: NodeName
    private let core: MeshCore
    private let id: UInt64
    private let group: MeshStreamGroup
    private var state = State.idle
    private var failedDials = 0
    private var nextDial = NIODeadline.distantPast
    private var scratch = ByteBuffer()

    init(core: MeshCore, id: UInt64, name: NodeName, group: MeshStreamGroup) {
        self.core = core
        self.id = id
        self.name = name
        self.group = group
        outbox = RaftOutbox(limit: core.backlogLimit)
    }

    /// Sends the queued messages, as far as the socket takes them.
    func pump() {
        switch state {
        case .idle: dialIfNeeded()
        case .connected(let connection): write(to: connection)
        case .connecting, .stopped: break
        }
    }

    /// Sends the queued messages if it is connected, and closes the stream.
    func stop() {
        guard case .connected(let connection) = exchange(&state, with: .stopped) else { return }
        write(to: connection)
        connection.closeAfterFlush("the Raft member has stopped")
    }

    private func write(to connection: MeshConnection) {
        var isDrained = false
        while !isDrained, connection.isWritable {
            scratch.clear()
            while !isDrained, scratch.readableBytes < Self.writeSize {
                if let message = outbox.take() { scratch.writeBytes(message) } else { isDrained = true }
            }
            // The socket may call back, and reuse `scratch`.
            let bytes = scratch
            if scratch.capacity > 2 * Self.writeSize { scratch = ByteBuffer() }
            outbox.unflushed.store(bytes.readableBytes, ordering: .relaxed)
            if bytes.readableBytes > 0 { connection.write(bytes) }
        }
        if connection.isWritable { outbox.unflushed.store(0, ordering: .relaxed) }
    }

    // MARK: Dialing

    private func dialIfNeeded(dropping failedMessages: Int = 0) {
        state = .idle
        guard outbox.dropFirst(failedMessages), !core.isStopped else { return }
        state = .connecting
        core.loop.scheduleTask(deadline: max(nextDial, core.loop.now)) { [self] in dial() }
    }

    private func dial() {
        guard case .connecting = state else { return }
        let queued = outbox.count
        core.openStream(to: name, id: id, group: group, turn: failedDials) { [self] connection in
            guard case .connecting = state else { return connection?.close("the Raft member has stopped") ?? () }
            // Also after a success, so that a peer that closes each stream is not dialed in a tight loop.
            let delay = Self.backOff[connection == nil ? min(failedDials, Self.backOff.count - 1) : 0]
            nextDial = core.loop.now + .milliseconds(delay)
            guard let connection else {
                failedDials += 1
                return dialIfNeeded(dropping: queued)
            }
            failedDials = 0
            state = .connected(connection)
            connection.user = self
            write(to: connection)
        }
    }

    // MARK: Connection

    /// The peer sends nothing. Reading detects that it has closed the stream.
    var mayRead: Bool { true }
    func received(_ buffer: inout ByteBuffer) {}
    func readComplete() {}
    func writabilityChanged() { pump() }

    func closed(_ reason: String) {
        outbox.unflushed.store(0, ordering: .relaxed)
        if case .connected = state { dialIfNeeded() }
    }
}
