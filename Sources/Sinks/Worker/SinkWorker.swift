internal import Buffers
package import RuleEngine
internal import Logging
internal import Synchronization

/// Queues, batches, retries, counts and drains for one sink.
///
/// `@unchecked Sendable`: ``scheduler``, ``sink``, their helpers and all variables belong to the thread of the loop that
/// runs this worker; the rest is immutable or the inbox's, which has its own mutex.
package final class SinkWorker: @unchecked Sendable {
    package let name: String
    package let type: String
    let settings: WorkerSettings
    let inbox: SinkInbox
    let scheduler: DeliveryScheduler
    let sink: any Sink
    let renderer: any RecordRenderer
    let records: RecordStore
    let stored: StoredRecords
    package let identity: SinkIdentity
    /// Nil for a sink that never has replicated rows.
    let backlog: ReplicatedBacklog?
    let directory: SinkDirectory
    private let deliveries: DeliveryLog?
    let deadLetters: DeadLetterRouter
    let injector: RecordInjector
    var tests: [TestDelivery] = []
    /// ``RecordStore/offers`` when it last looked for leftovers.
    var knownOffers = 0
    /// What an earlier sink had on disk alone.
    let inherited = Mutex<[RecordOverflow.Run]>([])
    /// Whether its records stay in the log when it ends.
    let keepsStored = Atomic(false)
    /// See ``activate()``.
    let isActive = Atomic(false)
    let logger: Logger
    let done: EventSignal
    let stateObserver: (@Sendable (SinkStatus.State) -> Void)?
    let lost = Atomic(0)
    let succession = Mutex(Succession.open)
    var connection = SinkStatus.State.connecting
    let troubleObserver: (@Sendable (SinkTrouble) -> Void)?
    var refusals: RefusalLog
    var trouble: TroubleWatch
    /// See ``SinkInbox/Round``, of the latest one.
    var droppedFull = 0
    var congestedSince: Int64 = 0
    var phase = SinkInbox.Phase.running
    /// See ``SinkInbox/Round/heldUntil``.
    var heldUntil: Int64 = 0
    var drainBegan: Int64 = 0
    var isPausedInCluster = false
    /// When the target last answered, or the drain began.
    var heardAt: Int64 = 0

    /// Nanoseconds for which a sink that another one follows waits for an answer: one that hangs may have been changed for that reason. One that
    /// takes what it is sent is only slow.
    var silence: Int64 { connection == .connected ? 10_000_000_000 : 1_000_000_000 }

    init(
        _ definition: SinkDefinition, sink: any Sink, deliveries: DeliveryLog?, services: SinkServices,
        wakeUp: @escaping @Sendable () -> Void
    ) throws(SinkFailure) {
        name = definition.name
        type = definition.type
        settings = definition.worker
        renderer = definition.renderer
        stateObserver = definition.stateObserver
        troubleObserver = definition.troubleObserver
        self.sink = sink
        self.deliveries = deliveries
        directory = services.directory
        var logger = services.logger
        logger[metadataKey: "sink.name"] = "\(definition.id)"
        self.logger = logger
        inbox = SinkInbox(settings: settings, wakeUp: wakeUp)
        scheduler = DeliveryScheduler(settings: settings, hasDeadLetters: definition.hasDeadLetters)
        refusals = RefusalLog(hasDeadLetters: definition.hasDeadLetters)
        trouble = TroubleWatch(hasDeadLetters: definition.hasDeadLetters)
        records = services.records
        stored = StoredRecords(records, inbox: inbox, needsTarget: renderer.constantTarget == nil)
        identity = definition.identity
        if case .http = definition.kind {
            backlog = ReplicatedBacklog(
                records.replicated, QueueSubscriber(identity, wakeUp: wakeUp), inbox, scheduler,
                needsTarget: renderer.constantTarget == nil)
        } else {
            backlog = nil
        }
        deadLetters = DeadLetterRouter(definition, inbox: inbox, services: services)
        injector = RecordInjector(inbox: inbox, records: records) { [inbox, records] in
            SinkAppender(
                inbox: inbox, renderer: definition.renderer, settings: definition.worker, records: records,
                sink: definition.identity)
        }
        done = try EventSignal()
        records.watch(for: ObjectIdentifier(self), wakeUp)
    }

    deinit { records.endWatch(for: ObjectIdentifier(self)) }

    /// Lets the worker take the rows that are queued for its sink, on disk and in the cluster. Once, before it gets rows; any thread.
    package func activate() {
        if let backlog { records.replicated.subscribe(backlog.subscriber) }
        isActive.store(true, ordering: .releasing)
        inbox.command { _ in }
    }

    /// Its name among all sinks.
    package var id: String { "\(type):\(name)" }

    /// The use of this sink by a rule; the same for the same id, place and generation. Any thread, when rules are wired.
    ///
    /// - Parameters:
    ///   - place: tells several uses by one rule apart, which are counted each for itself.
    ///   - generation: changes with the rule, so that its counters begin anew.
    package func use(
        ruleID: String, undefinedAs: JSON.UndefinedEncoding = .text, payloadEncoding: PayloadEncoding = .utf8,
        place: Int = 0, generation: Int = 0
    ) -> RuleUse {
        RuleUse(
            ruleID: ruleID, undefinedAs: undefinedAs, payloadEncoding: payloadEncoding,
            index: inbox.use(UseKey(ruleID: ruleID, place: place, generation: generation)))
    }

    /// What became of the records of one use. Any thread.
    package func counters(of use: RuleUse) -> SinkCounters { inbox.counters(use: use.index) }

    /// A shard's end; one for each shard, to be used on its thread alone.
    package func makeAppender() -> SinkAppender {
        SinkAppender(inbox: inbox, renderer: renderer, settings: settings, records: records, sink: identity)
    }

    /// Any thread.
    package func status() -> SinkStatus { inbox.status(name: name, type: type, deliveries: deliveries) }

    /// Stops or continues deliveries; rows are buffered meanwhile. A pause lasts across reloads and restarts. Any thread.
    package func setPaused(_ isPaused: Bool) {
        records.setPaused(isPaused, id)
        if backlog != nil, !isPaused || mayReplicate { records.replicated.setPaused(isPaused, id) }
        inbox.command { $0.isPaused = isPaused }
    }

    /// Sends one request for a row, a JSON object, and waits for its outcome. Not for event loops.
    package func sendTest(row: String) throws(SinkFailure) -> (request: RequestPreview?, attempt: DeliveryAttempt) {
        guard deliveries != nil else { throw SinkFailure("\(id) sends no requests") }
        let test = try TestDelivery(row: row, renderer, makeAppender())
        inbox.command { $0.tests.append(test) }
        guard let attempt = test.wait(seconds: 120) else { throw SinkFailure("the request had no outcome in 120 s") }
        return (test.request, attempt)
    }

    /// Whether its records are in the log until they have their outcome.
    package var isStored: Bool { settings.isStored }

    /// Whether its rows go to the cluster's log, if there is one.
    package var mayReplicate: Bool { settings.isStored && settings.replication != .never }

    /// Whether a QoS 1 or 2 message is refused while its rows cannot be replicated.
    package var requiresReplication: Bool { settings.requiresReplication }

    /// Whether that is the case at present.
    package var refusesRows: Bool { requiresReplication && records.replicated.refusesRows }

    /// The rows that another core delivers if this node stops.
    package var replicatedRows: Int {
        guard let backlog, records.replicated.isReplicated else { return 0 }
        return records.replicated.count(heldBy: backlog.subscriber)
    }

    /// Whether its queue may ask publishers to slow down.
    package var canCongest: Bool { inbox.canCongest }

    /// Whether the queue is full and `on_full: block` asks publishers to slow down; any thread.
    package var isCongested: Bool { inbox.holdsPublishers }

    /// In bytes. A replay leaves half of the buffer to live traffic.
    package var roomForReplay: Int {
        settings.maxBytes / 2 - max(status().bufferedBytes, inbox.state.withLock { $0.leaderBytes })
    }

    /// For rows that a replay gives to the sink without a rule.
    package var replayUse: RuleUse { injector.use(ruleID: "replay", undefinedAs: .text, payloadEncoding: .auto) }

    package var archive: ArchiveSink? { sink as? ArchiveSink }

    /// Delivers what is there until the deadline and stops; returns at once. Any thread.
    /// What is handed over later counts as dropped.
    /// - Parameter keepsStored: what is in the log and can't be delivered stays there for the node's next start.
    package func beginDrain(until deadline: ContinuousClock.Instant, keepsStored: Bool = false) {
        if keepsStored { self.keepsStored.store(true, ordering: .relaxed) }
        if let successor { passOnSources(to: successor) }
        let left = ContinuousClock.now.duration(to: deadline).nanoseconds
        inbox.setPhase(.draining(until: MonotonicClock.nanoseconds.addingSaturating(max(0, left))))
    }

    /// After a restart what this one has on disk is the other one's: its own name may be gone by then, or stand for another receiver.
    func passOnSources(to successor: SinkWorker) {
        let sources = inbox.giveAwaySources()
        records.give(sources, to: successor.id)
        successor.inbox.own(sources: sources)
    }

    /// Another sink has this one's name, and does not take its place: it is not to find its rows after a restart. When no shard uses it any more.
    package func giveUpName() { records.give(inbox.sources, to: "\(id) (removed)") }

    /// Has a drain end no later than this; who takes the sink's place waits no longer than it was told at first. Any thread.
    package func shortenDrain(to deadline: ContinuousClock.Instant) {
        let left = inbox.drainEnd.map { Duration.nanoseconds($0 - MonotonicClock.nanoseconds) }
        beginDrain(until: left.map { min(deadline, .now + $0) } ?? deadline)
    }

    /// Takes the place of another sink: what that one can't deliver before it ends comes to this one, which delivers nothing itself until
    /// then. To be called before this one gets records; the other one begins to drain behind it, or anew. Any thread.
    /// - Parameter deadline: of the other one's drain.
    /// - Returns: false when it is too late, or another one has taken its place.
    @discardableResult
    package func succeed(_ other: SinkWorker, until deadline: ContinuousClock.Instant) -> Bool {
        let left = ContinuousClock.now.duration(to: deadline + .seconds(1)).nanoseconds
        // First, since one that drains already may hand over at once.
        inbox.expect(
            bytes: other.inbox.heldBytes, until: MonotonicClock.nanoseconds.addingSaturating(max(0, left)))
        let isSuccessor = other.succession.withLock { succession in
            guard case .open = succession else { return false }
            succession = .settled(self)
            return true
        }
        if !isSuccessor { inbox.hold(until: 0) }
        if isSuccessor, other.inbox.isPaused {
            records.setPaused(true, id)
            inbox.command { $0.isPaused = true }
        }
        if isSuccessor, other.id != id, records.replicated.isPaused(other.id) { records.replicated.setPaused(true, id) }
        return isSuccessor
    }

    /// Whether what it can't deliver is lost, unless another one takes its place. Any thread.
    package var lacksSuccessor: Bool {
        succession.withLock { if case .open = $0 { true } else { false } }
    }

    /// Waits until the drain is over. Blocks its thread: not for event loops.
    /// - Parameter deadline: when to stop waiting even if a write hangs; a second behind the drain's is sensible.
    /// - Returns: records that could not be delivered.
    package func waitUntilStopped(until deadline: ContinuousClock.Instant) -> Int {
        let left = ContinuousClock.now.duration(to: deadline).nanoseconds
        if done.wait(nanoseconds: max(0, left)) { return lost.load(ordering: .acquiring) }
        let given = inbox.giveUp()
        logger.error(
            "The sink did not stop in time; its records are lost.", metadata: ["sink.lost": "\(given)"])
        return given
    }
}

/// Who gets what a sink can't deliver before it ends.
enum Succession {
    /// Nobody yet.
    case open
    /// Nobody any more when nil: it has ended.
    case settled(SinkWorker?)

    var successor: SinkWorker? { if case .settled(let worker) = self { worker } else { nil } }
}
