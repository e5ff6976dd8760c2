import Buffers
package import Storage

/// One client's session in the machine. Confined to the machine's thread.
package final class SessionState {
    /// The leader's progress in feeding the holder. It is no part of the replicated state.
    package struct Feed {
        /// Messages below this position have been sent to the holder.
        package var next: UInt64 = 0
        package var isScheduled = false
        /// What the holder has not been told yet.
        package var enqueued: UInt32 = 0
        package var dropped: UInt32 = 0
        /// The number of unfed messages that the holder was last told; -1 if it has to be told.
        package var reportedUnfed = -1

        package init() {}
    }

    /// Also the id of its queue.
    package let id: UInt64
    package let client: [UInt8]
    /// Unique in the machine; a new one comes with each grant. 0 once the session is deleted.
    package internal(set) var epoch: UInt64 = 0
    /// The holder's ``Holder/run``.
    package internal(set) var run: UInt64 = 0
    package internal(set) var status = SessionStatus()
    package internal(set) var endReason: UInt8?
    package internal(set) var queue = SessionQueue()
    /// Nil unless it is persistent.
    package internal(set) var stored: StoredQueue?
    /// The messages from this position on have not had their `message.queued`; nil while no rule listens to it. The holder
    /// is fed them whenever the client is offline.
    package internal(set) var firstUnreported: UInt64?
    package var feed = Feed()
    var record: [UInt8] = []
    var origin: UInt64 = 0
    var subscriptions: [[UInt8]: StoredSubscription] = [:]
    /// How many of them are to shared groups.
    var sharedSubscriptions = 0
    /// Packet identifier → order of its PUBREC.
    var released: [UInt16: UInt64] = [:]
    var flows: Set<UInt16> = []
    var lastFlowNumber: UInt64 = 0
    /// Scratch for ``SubscriptionIndex``: the last match that found the session, and its place in the result.
    var match: (number: UInt64, index: Int) = (0, 0)

    init(id: UInt64, client: [UInt8]) { (self.id, self.client) = (id, client) }

    package var holder: Holder { Holder(run: run, shard: status.shard) }

    /// How many messages at the front the holder is fed.
    package var windowCount: Int {
        status.isOnline ? max(min(Int(status.window), queue.count), queue.count(below: status.sentBelow)) : 0
    }

    /// The filters through which messages are queued, as the client has them.
    package var queueingFilters: some Sequence<[UInt8]> { subscriptions.lazy.filter { $0.value.qos > 0 }.map(\.key) }

    package var image: SessionImage {
        var image = header
        image.subscriptions = subscriptions.values.sorted { $0.filter.lexicographicallyPrecedes($1.filter) }
        image.released = released.sorted { $0.value < $1.value }.map(\.key)
        image.flows = flows.sorted()
        image.lastFlowNumber = lastFlowNumber
        image.sent = (0..<queue.count(below: status.sentBelow)).map { queue[$0] }
        return image
    }

    /// The image without its lists.
    var header: SessionImage {
        var image = SessionImage(client: client)
        (image.status, image.record, image.endReason) = (status, record, endReason)
        return image
    }
}

/// A node as the machine knows it.
package struct NodeRecord: Sendable {
    /// Its `confirmed` is the last batch that was applied.
    package internal(set) var registration: Registration
    package internal(set) var isFenced = false
    /// Sessions that were taken from it and that it may not have heard of: epoch → client.
    package internal(set) var revoked: [UInt64: [UInt8]] = [:]
    /// The machine's sequence when it was registered.
    var registeredAt: UInt64 = 0
}

/// A delayed message, which its holder publishes when it is due.
package struct DelayedState: Sendable {
    package internal(set) var run: UInt64
    /// Of its grant; 0 while the node that accepted it holds it.
    package internal(set) var epoch: UInt64
    package let value: [UInt8]
}
