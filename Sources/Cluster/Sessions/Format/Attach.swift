package import Buffers

/// Where a session is served.
package struct Holder: Equatable, Sendable {
    /// Random; names one process of one node.
    package var run: UInt64
    /// Taken modulo the node's number of shards.
    package var shard: UInt8

    package init(run: UInt64, shard: UInt8) { (self.run, self.shard) = (run, shard) }
    package init(_ input: inout StoredReader) { self.init(run: input.integer(), shard: input.byte()) }

    package func append(to buffer: OutputBuffer) {
        buffer.append(littleEndian: run)
        buffer.append(shard)
    }
}

/// Asks for a client's session, or for a new one if it has none. The holder is asked to hand it over.
package struct Attach: Sendable {
    /// Why no session was granted.
    package enum Refusal: UInt8, Sendable {
        /// Another node holds it. That has been asked to hand it over, if ``Attach/epoch`` was right.
        case busy
        /// The asking node holds it, or has an unconfirmed command that ends it.
        case alreadyHeld
        case otherUser
        /// The client has a later connection.
        case stale
    }

    /// The connection that needs the session.
    package enum Connection: Equatable, Sendable {
        /// Its CONNACK waits for the session.
        case waiting
        /// The node has accepted it without the log, at these milliseconds since 1970. A later connection wins.
        case accepted(at: Int64)
    }

    /// The encoding has this in place of a waiting connection's time.
    private static let waitingTime = Int64.max

    package var client: [UInt8]
    /// The authenticated user.
    package var owner: [UInt8]?
    package var shard: UInt8
    package var isCleanStart = false
    /// The session's epoch, as a refusal has named it. A holder is asked or replaced only under that epoch, so an attach
    /// that was delayed does not disturb a later connection.
    package var epoch: UInt64 = 0
    /// Takes the session without asking its holder.
    package var isForced = false
    /// The client has closed this connection, so it must not take over one that is open.
    package var isAbandoned = false
    package var connection = Connection.waiting

    package init(client: [UInt8], owner: [UInt8]?, shard: UInt8) {
        (self.client, self.owner, self.shard) = (client, owner, shard)
    }

    init(_ input: inout StoredReader) {
        self.init(client: Array(input.counted()), owner: input.optional().map { Array($0) }, shard: input.byte())
        (isCleanStart, isForced, isAbandoned) = (input.flag(), input.flag(), input.flag())
        if case let time = input.integer(Int64.self), time != Self.waitingTime { connection = .accepted(at: time) }
        epoch = input.integer()
    }

    func append(to buffer: OutputBuffer) {
        buffer.append(counted: client)
        buffer.append(optional: owner)
        buffer.append(shard)
        for flag in [isCleanStart, isForced, isAbandoned] { buffer.append(flag: flag) }
        switch connection {
        case .waiting: buffer.append(littleEndian: Self.waitingTime)
        case .accepted(let time): buffer.append(littleEndian: time)
        }
        buffer.append(littleEndian: epoch)
    }
}
