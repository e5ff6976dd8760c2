import Buffers

/// A shard, here or on another node, that waits for what this one stores.
struct HoldRequest {
    enum Asker {
        case shard(Int)
        case node(slot: Int, shard: Int)
        /// This shard, for what it has passed on by itself.
        case here((_ isStored: Bool) -> Void)
    }

    var asker: Asker
    var token: UInt64
    /// Sessions up to this one's turn were on their way here when it asked: what it sent them is stored when they arrive.
    var lastArrival: UInt64
    /// Relays that it waits for: of mail that came with it, or has come of its sessions' arrival. Never older ones, or two nodes could wait for
    /// each other.
    var relays: [UInt64] = []
    /// What the log must have, as far as it is known, and whether something could not be stored.
    private(set) var sequence: UInt64 = 0
    private(set) var isRefused = false

    init(asker: Asker, token: UInt64, lastArrival: UInt64) {
        (self.asker, self.token, self.lastArrival) = (asker, token, lastArrival)
    }

    /// - Parameter home: this shard. A hold of its own waits for no older relay: that may wait for the hold, once its node is lost.
    mutating func wait(for relays: [UInt64], home: Int) {
        for relay in relays where !self.relays.contains(relay) {
            if case .shard(home) = asker, relay < token { continue }
            self.relays.append(relay)
        }
    }

    mutating func note(_ sequence: UInt64, isRefused: Bool) {
        self.sequence = max(self.sequence, sequence)
        self.isRefused = self.isRefused || isRefused
    }
}

/// What another node will be told once the log has come so far.
struct NodeAnswer {
    var slot: Int
    var shard: Int
    var number: UInt64
    var sequence: UInt64
}

/// Shards and nodes to which mail was sent on have been asked for it.
struct HoldRelay {
    let token: UInt64
    var awaited: Int
    var sequence: UInt64 = 0
    var isRefused = false
}

/// A client's QoS 2 message that other shards store a part of. Its session stays on the shard meanwhile.
struct PendingExchange {
    var session: Session
    var durable: DurableSession
    var identifier: UInt16
    /// Its name in the shards' ledgers.
    var key: UInt64
}

/// What a shard keeps back until the log has what it depends on: bytes of connections.
///
/// A hold is made whenever a batch is committed. Confined to its shard.
final class TickHold {
    let token: UInt64
    /// What must be acknowledgeable.
    var sequence: UInt64
    /// Answers that have not come yet, up to where the log must have come.
    var awaited: Int
    /// The shards that were asked.
    var shards: UInt64 = 0
    /// QoS 2 messages whose entries in the shards' ledgers are done with once the commit is made.
    var settled: [UInt64] = []
    /// Something was not stored: nothing of this may be acknowledged.
    var isRefused = false
    /// Something is to be committed once all have answered; the sequence is not known before.
    var awaitsCommit = false
    /// Whether the stage knows of it.
    var isQueued = false
    /// With the first hold that each depends on.
    var buffers: [(connection: PacketWriter, bytes: OutputBuffer, since: UInt64)] = []
    /// QoS 2 messages that are taken once all have answered.
    var exchanges: [PendingExchange] = []
    /// To be run once all have answered, before the commit: with whether all is stored.
    var completions: [(Bool) -> Void] = []
    /// Earlier holds, and relays, that wait for this one's part, and whether something of that could not be stored here.
    var dependents: [UInt64] = []
    var refusesDependents = false

    init(token: UInt64, sequence: UInt64, awaited: Int) {
        self.token = token
        self.sequence = sequence
        self.awaited = awaited
    }
}
