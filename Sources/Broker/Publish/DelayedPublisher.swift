import Access
import DequeModule

/// Publishes the node's delayed messages when they are due, at the pace that ``PublishAdmission`` allows. Confined to its shard.
final class DelayedPublisher {
    /// The held messages that follow no other and wait for one obstacle. They take one turn together.
    private final class Line {
        let obstacle: PublishAdmission.Obstacle
        var waiting: Deque<HeldMessages.Entry> = []
        /// They followed messages that have left this line, and have not been tested yet.
        var freed: Deque<HeldMessages.Entry> = []

        init(_ obstacle: PublishAdmission.Obstacle) { self.obstacle = obstacle }
    }

    private enum Outcome {
        /// It was published, dropped or deleted.
        case left
        case blocked(PublishAdmission.Obstacle)
        /// It has no access decision yet, and will be offered again.
        case undecided
    }

    private let context: ShardContext
    private let store: DelayedStore
    private let registry: ClientRegistry
    private let access: AccessControl?
    private let routes: RouteResolver
    private let pipeline: PublishPipeline
    private let admission: PublishAdmission
    private let drops: DropReporter
    private let scheduler: TaskScheduler
    private let recorder: (any DelayedRecording)?
    private let rights: DelayedRights
    private var held = HeldMessages()
    private var lines: [Line] = []

    init(
        store: DelayedStore, registry: ClientRegistry, access: AccessControl?, routes: RouteResolver,
        pipeline: PublishPipeline, admission: PublishAdmission,
        drops: DropReporter, scheduler: TaskScheduler, recorder: (any DelayedRecording)?, context: ShardContext
    ) {
        self.context = context
        self.store = store
        self.registry = registry
        self.access = access
        self.routes = routes
        self.pipeline = pipeline
        self.admission = admission
        self.drops = drops
        self.scheduler = scheduler
        self.recorder = recorder
        rights = DelayedRights(access: access, scheduler: scheduler, context: context)
    }

    /// What one tick publishes.
    private var batchLimits: (messages: Int, bytes: Int) {
        let step = admission.maxStepBytes
        return (min(500, step / PublishAdmission.rowOverhead), min(4 << 20, step))
    }

    /// Always use the same shard, so that the messages stay in order.
    func publishDue() {
        guard admission.obstacle(to: .init(isStored: true, needsWritableStorage: true)) == nil else { return }
        rights.timerTick()
        let due = store.takeDue(now: context.wall, most: batchLimits.messages, bytes: batchLimits.bytes)
        guard !due.isEmpty else { return }
        pipeline.publishEvents()
        for delayed in due {
            let entry = HeldMessages.Entry(delayed.message)
            guard !held.precedes(entry) else {
                held.append(entry)
                continue
            }
            switch release(delayed, entry) {
            case .left: break
            case .undecided: held.append(entry)
            case .blocked(let obstacle):
                held.append(entry)
                add(entry, toLineOf: obstacle)
            }
        }
        admission.endStep()
        scheduler.resume { self.publishDue() }
    }

    private func add(_ entry: HeldMessages.Entry, toLineOf obstacle: PublishAdmission.Obstacle) {
        if let line = lines.first(where: { $0.obstacle == obstacle }) { return line.waiting.append(entry) }
        let line = Line(obstacle)
        line.waiting.append(entry)
        lines.append(line)
        wait(line)
    }

    private func wait(_ line: Line) { admission.wait(for: line.obstacle) { self.resume(line) } }

    private func resume(_ line: Line) {
        pipeline.publishEvents()
        defer { admission.endStep() }
        var left = batchLimits
        while left.messages > 0, left.bytes > 0 {
            let hasWaited = line.freed.isEmpty
            guard let entry = line.freed.popFirst() ?? line.waiting.popFirst() else {
                return lines.removeAll { $0 === line }
            }
            left.messages -= 1
            // It may have been deleted meanwhile, or have gone to another node.
            let delayed = store.message(entry.id)
            switch delayed.map({ release($0, entry) }) ?? .left {
            case .undecided: break
            case .left:
                left.bytes -= delayed?.message.byteCount ?? 0
                rights.forget(entry.id)
                line.freed += held.remove(entry)
            case .blocked(let obstacle) where hasWaited && obstacle == line.obstacle:
                line.waiting.prepend(entry)
                return wait(line)
            case .blocked(let obstacle): add(entry, toLineOf: obstacle)
            }
        }
        scheduler.resume { self.resume(line) }
    }

    /// Publishes or drops a due message and deletes it, unless it has to wait.
    private func release(_ delayed: DelayedMessage, _ entry: HeldMessages.Entry) -> Outcome {
        let message = delayed.message
        var drop: MessageDropReason?
        // [MQTT-3.3.2-5]
        if message.traits.expiresAt <= context.wall {
            drop = .expired
        } else if let access, message.isPublisherBanned(by: access, wall: context.wall) {
            drop = .banned
        } else {
            // The retry joins the queue for writable storage, which every delayed message needs.
            let retry = { self.add(entry, toLineOf: .unwritableStorage) }
            guard let isAllowed = rights.isAllowed(message, retry: retry) else { return .undecided }
            if !isAllowed { drop = .notAuthorized }
        }
        let view = message.view
        var demand = admission.demand(
            of: routes.route(for: view.topic).takeUnretainedValue(), topic: view.topic, qos: view.traits.qos,
            isRetained: view.traits.isRetained)
        if view.traits.bypassesHooks { demand.rules = nil }
        demand.isStored = true
        demand.needsWritableStorage = true
        let producer = PublishAdmission.Producer(demand.rules)
        if let obstacle = admission.obstacle(to: demand, of: producer) { return .blocked(obstacle) }
        guard store.remove(view.id) != nil else { return .left }
        guard let recorder else {
            publish(message, as: producer, unless: drop)
            return .left
        }
        if recorder.takeDelayed(view.id, publish: { publish(message, as: producer, unless: drop) }) { return .left }
        store.putBack(delayed)
        return .blocked(.unwritableStorage)
    }

    /// - Returns: nil if the message is dropped.
    @discardableResult
    private func publish(_ message: Message, as producer: PublishAdmission.Producer?, unless drop: MessageDropReason?)
        -> StorageEffect?
    {
        guard let drop else {
            return pipeline.publish(withCurrentSession(message), origin: .delayed, as: .due, chargedTo: producer)
                .storage
        }
        drops.dropped(message, reason: drop)
        return nil
    }

    /// The publisher may have another session by now, which No Local has to recognize. [MQTT-3.8.3-3]
    private func withCurrentSession(_ message: Message) -> Message {
        var view = message.view
        guard let clientID = view.publisher?.clientID, let session = registry.find(clientID)?.session,
            session.id != view.traits.publisherID
        else { return message }
        view.traits.publisherID = session.id
        return withExtendedLifetime(message) { Message.make(copying: view) }
    }
}
