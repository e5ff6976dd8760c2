/// Gives the queued messages of shared groups from offline members to online ones.
/// Confined to its shard. [MQTT5 §4.8.2]
final class OfflineMembers {
    /// Milliseconds in which a client may reconnect and keep its queue.
    private static let gracePeriod: Int64 = 1000
    /// Of one session in a timer tick, so that the other members' queues do not overflow.
    private static let maxMessages = 256

    private struct Entry {
        let session: Session
        let dueAt: Int64
        /// The number of messages ever queued, and the groups with online members, at the last complete pass.
        var passed: (enqueued: Int, groups: Set<UInt32>)?
        /// The queue in memory has no message for these groups below this number.
        var searched: (below: UInt64, groups: Set<UInt32>) = (0, [])
    }

    private let context: ShardContext
    private let router: Router
    private let backlogs: (any SharedBacklogMoving)?
    private var entries: [UInt64: Entry] = [:]

    init(router: Router, backlogs: (any SharedBacklogMoving)?, context: ShardContext) {
        self.context = context
        self.router = router
        self.backlogs = backlogs
    }

    /// The session's client is offline.
    func add(_ session: Session) {
        guard session.subscriptions.values.contains(where: { $0.shared != nil }) else { return }
        entries[session.id] = Entry(session: session, dueAt: context.now + Self.gracePeriod)
    }

    func timerTick(isOffline: (Session) -> Bool, passOn: (QueuedMessage, Session) -> Void) {
        for (id, entry) in entries where context.now >= entry.dueAt {
            let session = entry.session
            guard isOffline(session) else {
                entries[id] = nil
                continue
            }
            let stored = session.registration.map { $0.queuedCount + $0.resendCount } ?? 0
            guard stored > 0 || !session.queue.isEmpty else { continue }
            let current = (session.statistics.enqueued, onlineGroups(of: session))
            guard entry.passed.map({ $0 != current }) ?? true else { continue }
            let limit = min(Self.maxMessages, max(1, context.settings.queueLimits.messages / 4))
            var next = entry.searched.groups == current.1 ? entry.searched.below : 0
            let messages = session.queue.take(limit, from: &next) { current.1.contains($0.identifiers.sharedGroup) }
            entries[id]?.searched = (next, current.1)
            for message in messages { passOn(message, session) }
            guard messages.count < limit else { continue }
            entries[id]?.passed = current
            if stored > 0, !current.1.isEmpty { backlogs?.passOnSharedBacklog(of: session) }
        }
    }

    private func onlineGroups(of session: Session) -> Set<UInt32> {
        let groups = session.subscriptions.values.compactMap { $0.shared.flatMap(router.sharedGroup) }
        return Set(groups.filter(\.hasOnlineMember).map(\.group.number))
    }
}
