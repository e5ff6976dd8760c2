import Mesh

/// Finds the retained messages that other nodes published while a subscription was made. Confined to its shard.
///
/// Such a node may route a message without the subscription, and its copy may arrive after the look-up. So a new subscription
/// is watched for some seconds, and the copies that have arrived since are looked up again. Most of those were also delivered
/// live, before or after their copy came: a copy therefore waits for one timer tick, and the live deliveries are remembered.
final class LateRetained {
    /// Milliseconds after the SUBACK in which a message may have been received, by its node's clock, and still precede it.
    private static let clockTolerance: Int64 = 1000
    /// The timer ticks after the SUBACK at which the store is read. The watch ends with the last.
    private static let lookupTicks = [2, 4, 8, 16]
    /// Milliseconds.
    private static let tickInterval: Int64 = 500
    /// Timer ticks for which a SUBACK may wait.
    private var maxHeldTicks: Int { Int(context.timeouts.answer / Self.tickInterval) + 2 }
    /// Timer ticks for which a watch may last, and a live delivery is remembered.
    private var maxTicks: Int { maxHeldTicks + 16 }
    /// Further subscriptions are not watched.
    private static let maxWatches = 65_536
    /// At this many, all watches end.
    private static let maxDeliveries = 131_072

    private struct Watch {
        let subscription: Subscription
        /// Rises with each watch.
        let number: UInt64
        /// Tells the client's connection from a later one.
        let connectedAt: Int64
        let beganAt: Int
        /// The last of the store's arrivals that has been read.
        var arrival: UInt64
        /// Nil until the SUBACK has left. Messages that were received after `wall` were routed to the subscription.
        var acknowledged: (tick: Int, wall: Int64)?
        var lookups = 0
    }

    private struct LiveDelivery: Hashable {
        let message: MessageID
        /// The session that the log has fed; 0 for all sessions of the message's route.
        let session: UInt64
    }

    private let context: ShardContext
    private let store: RetainedStore
    /// The oldest first.
    private var watches: [Watch] = []
    private var lastNumber: UInt64 = 0
    /// Each with the last watch that had begun.
    private var deliveries: [LiveDelivery: (watch: UInt64, tick: Int)] = [:]
    private var tick = 0
    /// The store's last arrival at the previous timer tick.
    private var settledArrival: UInt64 = 0

    init(store: RetainedStore, context: ShardContext) {
        self.context = context
        self.store = store
    }

    /// - Parameter arrival: the store's last one when the subscription's retained messages were looked up.
    func watch(_ subscription: Subscription, after arrival: UInt64) {
        let session = subscription.session
        guard session.writer != nil, watches.count < Self.maxWatches else { return }
        lastNumber += 1
        session.lastWatch = lastNumber
        watches.append(
            Watch(
                subscription: subscription, number: lastNumber, connectedAt: session.connectedAt, beganAt: tick,
                arrival: arrival))
    }

    // MARK: Live deliveries

    /// A message with the retain flag goes to the route's sessions.
    @inline(never)
    func noteRouted(_ message: MessageID, to route: Route) {
        guard !watches.isEmpty, route.targets.contains(where: { isWatched($0.session) }) else { return }
        note(LiveDelivery(message: message, session: 0))
    }

    /// The session log has fed a message with the retain flag.
    @inline(never)
    func noteFed(_ message: MessageID, to session: Session) {
        if isWatched(session) { note(LiveDelivery(message: message, session: session.id)) }
    }

    /// The owner is tested first, because the other property belongs to the owner's thread.
    private func isWatched(_ session: Session) -> Bool {
        session.attachedShard == context.index && session.lastWatch >= watches.first?.number ?? .max
    }

    private func note(_ delivery: LiveDelivery) {
        deliveries[delivery] = (lastNumber, tick)
        guard deliveries.count >= Self.maxDeliveries else { return }
        // Without the deliveries, every message would be duplicated.
        watches = []
        deliveries = [:]
    }

    private func isMissed(_ message: Message, by watch: Watch, receivedUntil wall: Int64) -> Bool {
        let (id, session) = (message.header.id, watch.subscription.session)
        guard message.traits.receivedAt <= wall + Self.clockTolerance,
            deliveries[LiveDelivery(message: id, session: session.id)] == nil
        else { return false }
        if session.isPersistent, context.settings.grantedQoS(message.traits.qos, watch.subscription.options.qos) > 0 {
            return true
        }
        return deliveries[LiveDelivery(message: id, session: 0)].map { $0.watch < watch.number } ?? true
    }

    // MARK: Look-ups

    /// Call it twice a second.
    /// - Returns: the messages that subscriptions have missed. Those may have ended since.
    func timerTick() -> [(subscription: Subscription, message: Message)] {
        tick += 1
        guard !watches.isEmpty else { return [] }
        let settled = exchange(&settledArrival, with: store.lastArrival)
        var missed: [(subscription: Subscription, message: Message)] = []
        for var watch in exchange(&watches, with: []) {
            let session = watch.subscription.session
            guard session.attachedShard == context.index, session.connectedAt == watch.connectedAt,
                let writer = session.writer
            else { continue }
            for message in advance(&watch, writer: writer, through: settled) {
                missed.append((watch.subscription, message))
            }
            if watch.lookups < Self.lookupTicks.count, tick - watch.beganAt < maxTicks { watches.append(watch) }
        }
        if watches.isEmpty {
            deliveries = [:]
        } else if tick.isMultiple(of: maxTicks / 2) {
            deliveries = deliveries.filter { tick - $0.value.tick <= maxTicks }
        }
        return missed
    }

    /// - Returns: the missed messages, if a look-up is due.
    private func advance(_ watch: inout Watch, writer: PacketWriter, through settled: UInt64) -> [Message] {
        guard let acknowledged = watch.acknowledged else {
            if !writer.isAwaitingRoutes || tick - watch.beganAt >= maxHeldTicks {
                watch.acknowledged = (tick, context.wall)
            }
            return []
        }
        guard tick - acknowledged.tick >= Self.lookupTicks[watch.lookups],
            !mayAwaitLog(watch.subscription.session, writer: writer)
        else { return [] }
        watch.lookups += 1
        guard settled > watch.arrival else { return [] }
        let arrivals = exchange(&watch.arrival, with: settled) + 1...settled
        let arrived = withBytes(watch.subscription.topicFilter) {
            store.messages(matching: $0, among: arrivals, now: context.wall).found
        }
        return arrived.filter { isMissed($0, by: watch, receivedUntil: acknowledged.wall) }
    }

    /// Whether live messages may still be on their way through the session log.
    private func mayAwaitLog(_ session: Session, writer: PacketWriter) -> Bool {
        guard session.isPersistent else { return false }
        return session.hasWaiting || !session.hasWindow(on: writer) || context.congestion.isLogBehind
            || context.congestion.isStorageRefusing
    }
}
