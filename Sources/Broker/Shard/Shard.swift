import Access
import Buffers
import Listeners
import RuleEngine

/// One event loop's share of the broker: it builds the components and runs their tick. [ADR-0028]
///
/// A loop calls ``beginTick()``, then ``drainMailbox()``, its connections and ``timerTick()`` as needed, then
/// ``endTick()``.
///
/// `@unchecked Sendable`: everything belongs to the thread that runs the tick, which is the loop's own or, while that
/// sleeps, another shard's. Other threads use only ``execute(_:)``, ``mailbox`` and ``counters``.
final class Shard: @unchecked Sendable {
    /// Timer ticks between sweeps of the route cache and the sticky choices.
    private static let sweepInterval = 10
    /// Milliseconds between two ticks that mean that the process was frozen.
    private static let stallTime: Int64 = 1500

    let context: ShardContext
    let runtime: any Runtime
    let mailbox: Mailbox
    let scheduler: TaskScheduler
    let outboxes: Outboxes
    let rules: RuleStage
    let drops: DropReporter
    let moves: MovingSessions
    let delivery: Delivery
    let groups: SharedGroupDispatcher
    let routes: RouteResolver
    let payloads: PayloadStage
    let topics: SpecialTopics
    let retained: RetainedPublisher
    let admission: PublishAdmission
    let pipeline: PublishPipeline
    let clientTopics: ClientTopicOrder
    let delayed: DelayedPublisher
    let wills: WillPublisher
    let sessions: SessionTable
    let opener: SessionOpener
    let review: AccessReview
    private let resumes: ResumeReview
    let handlers: PacketHandlers

    // A node without storage has none of these roles.
    let persistence: PersistentShard?
    let commits: (any CommitOrdering)?
    let storage: (any StorageStatus)?
    let rowStore: (any RowStore)?
    let retainedRecorder: (any RetainedRecording)?
    let delayedRecorder: (any DelayedRecording)?

    /// A node without a mesh has neither this nor `receiver`.
    let forwarding: ShardLinks?

    private let receiver: LinkReceiver?
    private let committer: TickCommitter?
    private let output: OutputQueue
    let authorizer: Authorizer
    private let acknowledgementTimers: AcknowledgementTimers
    private let topicMetrics: TopicMetrics
    private var incoming: [OutputBuffer] = []
    private var ticksUntilSweep = sweepInterval

    /// - Parameter mailboxes: of all shards, by index.
    init(
        context: ShardContext, node: NodeServices, options: NodeOptions, mailboxes: [Mailbox],
        store: PersistentNode, links: NodeLinks?
    ) throws(RewriteError) {
        runtime = node.runtime
        let (router, registry, access) = (node.router, node.registry, node.access)
        self.context = context
        topicMetrics = node.topicMetrics
        context.countedTopics = topicMetrics.table
        mailbox = mailboxes[context.index]
        let scheduler = TaskScheduler(mailbox: mailbox, wakeTimer: node.wakeTimer)
        let outboxes = Outboxes(mailboxes: mailboxes, context: context)
        let logs = store.service.map { ShardLogs(context: context, node: store, client: $0.client) }
        rowStore = logs.map(RowRecorder.init)
        let rules = RuleStage(
            context: EvaluationContext(node: node.name, store: node.ruleStore, environment: options.ruleEnvironment),
            ignoresSystemTopics: options.ignoresSystemTopics, rowStore: rowStore, shard: context)
        rules.authorizes = access?.authorizes ?? false
        let drops = DropReporter(rules: rules.events, alarms: node.losses, context: context)
        (self.scheduler, self.outboxes, self.rules, self.drops) = (scheduler, outboxes, rules, drops)

        let roles = logs.map {
            PersistenceRoles($0, rules: rules, drops: drops, scheduler: scheduler, outboxes: outboxes)
        }
        committer = roles?.committer
        commits = committer
        storage = roles?.gate
        retainedRecorder = logs.map(RetainedRecorder.init)
        delayedRecorder = roles.map { DelayedRecorder($0.logs, committer: $0.committer, rules: rules) }
        forwarding = links.map {
            ShardLinks(hub: $0, events: rules.events, drops: drops, scheduler: scheduler, context: context)
        }
        output = OutputQueue(holder: committer)

        retained = RetainedPublisher(
            store: node.retained, scheduler: scheduler, recorder: retainedRecorder, forwarding: forwarding,
            context: context)
        topics = try SpecialTopics(
            delayed: node.delayed, retained: retained, access: access, rules: rules, recorder: delayedRecorder,
            context: context)
        rules.republisher.topics = topics
        let streams = StreamAccess(service: { node.streams.withLock { $0 } }, mount: topics.resolve(filter:publisher:))
        moves = MovingSessions(drops: drops, context: context)
        delivery = Delivery(
            rules: rules.events, drops: drops, moves: moves,
            retained: RetainedLookup(store: node.retained, access: access, storage: storage, context: context),
            streams: StreamSender(
                source: streams, scheduler: scheduler, records: roles?.holder, context: context),
            sender: roles?.sender, ownership: roles?.holder,
            context: context)
        routes = RouteResolver(router: router, rules: rules.sets, retained: node.retained, context: context)
        groups = SharedGroupDispatcher(
            router: router, routes: routes, delivery: delivery, drops: drops, moves: moves, outboxes: outboxes,
            queues: logs, forwarding: forwarding, context: context)

        payloads = PayloadStage(
            routes: routes, rules: rules, drops: drops, births: BirthTracker(store: node.retained, retained: retained),
            context: context)
        admission = PublishAdmission(
            rules: rules, outboxes: outboxes, scheduler: scheduler, storage: storage, forwarding: forwarding,
            context: context)
        pipeline = PublishPipeline(
            routes: routes, payloads: payloads, rules: rules, admission: admission, topics: topics, retained: retained,
            delivery: delivery, groups: groups, moves: moves, outboxes: outboxes, queues: logs,
            forwarding: forwarding, context: context)
        clientTopics = ClientTopicOrder(routes: routes, pipeline: pipeline, scheduler: scheduler, context: context)
        delayed = DelayedPublisher(
            store: node.delayed, registry: registry, access: access, routes: routes, pipeline: pipeline,
            admission: admission, drops: drops,
            scheduler: scheduler, recorder: delayedRecorder, context: context)

        wills = WillPublisher(
            access: access, denials: node.denials, registry: registry, topics: topics, pipeline: pipeline,
            retained: retained,
            admission: admission, scheduler: scheduler, records: roles?.holder,
            ownership: roles?.holder, commits: commits, context: context)
        let sharedBacklogs = roles.map { [groups] in SharedBacklogMover($0, groups: groups, drops: drops) }
        sessions = SessionTable(
            registry: registry, router: router, rules: rules, wills: wills, groups: groups, drops: drops, moves: moves,
            offlineMembers: OfflineMembers(router: router, backlogs: sharedBacklogs, context: context),
            streams: delivery.streams, records: roles?.holder, ownership: roles?.holder,
            storage: storage, context: context)
        review = AccessReview(access: access, sessions: sessions, context: context)
        resumes = ResumeReview(access: access, review: review, scheduler: scheduler, context: context)
        opener = SessionOpener(
            registry: registry, router: router, sessions: sessions, review: review, moves: moves, delivery: delivery,
            outboxes: outboxes, scheduler: scheduler, grants: roles?.requests, ownership: roles?.holder,
            context: context)

        let connections = ConnectionTable(context: context)
        let flow = FlowControl(admission: admission, pipeline: pipeline, scheduler: scheduler, context: context)
        let ruleEvents = ClientRuleEvents(rules: rules.events, shard: context)
        let systemEvents = ClientSystemEvents(router: router, rules: rules, order: clientTopics, context: context)
        let presence = PresenceReporter(
            ruleEvents: ruleEvents, systemEvents: systemEvents, order: roles?.presence, context: context)
        authorizer = Authorizer(
            access: access, denials: node.denials, rules: rules, events: ruleEvents, scheduler: scheduler,
            records: roles?.holder,
            context: context)
        let subscriptions = SubscriptionHandler(
            router: router, access: access, sessions: sessions, delivery: delivery, topics: topics,
            streams: StreamResolver(source: streams), authorizer: authorizer, review: review, ruleEvents: ruleEvents,
            systemEvents: systemEvents,
            scheduler: scheduler, records: roles?.holder, commits: commits, context: context)
        let refusals = LoginRefusals(log: node.refusals, denials: node.denials, access: access, context: context)
        let clientAdmission = Admission(
            refusals: refusals, router: router, opener: opener, sessions: sessions, wills: wills, retained: retained,
            review: review, resumes: resumes,
            delivery: delivery, subscriptions: subscriptions, rules: rules, ruleEvents: ruleEvents,
            presence: presence, records: roles?.holder, commits: commits, context: context)
        let authenticator = Authenticator(
            access: access, registry: registry, admission: clientAdmission, authorizer: authorizer, review: review,
            events: ruleEvents, scheduler: scheduler, storage: storage, context: context)
        let enhancedAuthenticator = EnhancedAuthenticator(
            access: access, authenticator: authenticator, admission: clientAdmission, authorizer: authorizer,
            events: ruleEvents, scheduler: scheduler, context: context)
        handlers = PacketHandlers(
            connects: ConnectHandler(
                conditions: node.conditions, scheduler: scheduler, redirector: node.redirector,
                authenticator: authenticator,
                enhancedAuthenticator: enhancedAuthenticator, admission: clientAdmission, events: ruleEvents,
                context: context),
            authenticator: authenticator, enhancedAuthenticator: enhancedAuthenticator, admission: clientAdmission,
            publishes: PublishHandler(
                routes: routes, payloads: payloads, pipeline: pipeline, admission: admission, topics: topics,
                retained: retained, rules: rules, authorizer: authorizer, flow: flow,
                inboundFlows: roles?.inboundFlows,
                commits: commits, context: context),
            acknowledgements: AcknowledgementHandler(
                delivery: delivery, rules: rules.events, recorder: roles?.sender,
                inboundFlows: roles?.inboundFlows, commits: commits, context: context),
            subscriptions: subscriptions, connections: connections, flow: flow, delivery: delivery,
            scheduler: scheduler)
        acknowledgementTimers = AcknowledgementTimers(
            connections: connections, delivery: delivery, inboundFlows: roles?.inboundFlows, context: context)

        roles?.connect(delivery: delivery, sessions: sessions, opener: opener, reporter: presence)
        if let roles, let sharedBacklogs {
            persistence = PersistentShard(
                roles, sharedBacklogs: sharedBacklogs, rules: rules, routes: routes, admission: admission,
                pipeline: pipeline, delivery: delivery, groups: groups, drops: drops, sessions: sessions,
                connections: connections, connects: handlers.connects, scheduler: scheduler)
        } else {
            persistence = nil
        }
        if let links {
            let outages = OutageReceiver(
                hub: links, events: rules.events, routes: routes, delivery: delivery, groups: groups, drops: drops,
                sessions: sessions, outboxes: outboxes, context: context)
            receiver = LinkReceiver(
                hub: links, outages: outages, events: rules.events, routes: routes, pipeline: pipeline, groups: groups,
                clientTopics: clientTopics, retained: retained, recorder: retainedRecorder, commits: commits,
                context: context)
        } else {
            receiver = nil
        }
        if let receiver { forwarding?.connect(receiver: receiver, groups: groups, sessions: sessions) }
        readClock()
    }

    /// Lets the shards of a node hand sessions and `$SYS` messages to each other. Call it before they run.
    static func connect(_ shards: [Shard]) {
        for shard in shards {
            shard.opener.peers = shards.map(\.opener)
            shard.clientTopics.peers = shards.map(\.clientTopics)
        }
    }

    var index: Int { context.index }
    /// The connections that have output in this tick.
    var pendingWrites: Int { output.dirtyCount }
    var counters: ShardCounters { context.counters }
    var connections: Set<Connection> { handlers.connections.all }

    /// Runs a task in the shard's next tick. Callable from any thread.
    func execute(_ task: @escaping @Sendable (Shard) -> Void) { scheduler.execute { [unowned self] in task(self) } }

    /// See ``ConnectHandler/refuseWaiting(among:)``. Callable from any thread.
    func refuseWaitingConnects() { execute { $0.handlers.connects.refuseWaiting(among: $0.connections) } }

    /// Begins to serve a transport. Call it in a tick.
    /// - Parameter acceptedAt: monotonic milliseconds from which the CONNECT timeout runs; nil for the current tick.
    func accept(
        _ transport: Transport, endpoints: Endpoints, listener: ListenerContext, acceptedAt: Int64? = nil
    ) -> Connection {
        Connection(
            transport: transport, endpoints: endpoints, listener: listener, acceptedAt: acceptedAt, handlers: handlers,
            output: output, context: context)
    }

    func install(_ snapshot: RuleSnapshot) {
        rules.handOver()
        // Routes retain the previous rule sets, even those that were read after the router got these rules.
        routes.reset(for: snapshot)
        rules.install(snapshot)
    }

    /// Applies the settings that can change at run time.
    func adopt(_ zone: MQTTZone) {
        context.adopt(zone)
        acknowledgementTimers.settingsChanged()
        routes.adopt(topicMetrics.table)
    }

    // MARK: The tick

    /// Reads the clock, and gives the shard to the calling thread.
    @inline(__always)
    func beginTick() {
        context.confineToCurrentThread()
        let previous = context.now
        readClock()
        // Before the tick records any time by a clock that was set.
        sessions.followClock()
        context.congestion.hasOverfullSink = rules.sets.hasOverfullSink
        context.congestion.hasFullQueue = rules.sets.hasFullQueue
        if context.now - previous > Self.stallTime { persistence?.resumeAfterStall() }
    }

    @inline(__always)
    private func readClock() {
        let reading = context.readClock()
        rules.context.uptimeNanoseconds = reading.uptimeNanoseconds
        rules.context.nowNanoseconds = reading.wallNanoseconds
        authorizer.beginTick()
    }

    /// Runs postponed tasks, and handles what other shards and nodes have sent.
    func drainMailbox() {
        context.assertConfined()
        scheduler.runPostponed()
        mailbox.take(into: &incoming)
        guard !incoming.isEmpty else { return }
        var bytes = 0
        for stream in incoming {
            bytes += stream.count + receive(stream)
            stream.removeAll()
        }
        mailbox.recycle(incoming, bytes: bytes)
        incoming.removeAll(keepingCapacity: true)
        forwarding?.mailboxDrained()
    }

    /// - Returns: the size of the messages that the stream referred to.
    private func receive(_ stream: OutputBuffer) -> Int {
        var reader = OutboxReader(stream.bytes)
        var referenced = 0
        while let record = reader.next() {
            counters.progress.add(1)
            switch record {
            case .bytes(let view, let epoch): pipeline.receiveFromShard(view, copy: nil, epoch: epoch)
            case .message(let message, let epoch, let copies):
                referenced += message.byteCount
                var view = message.view
                view.traits.copies = copies
                pipeline.receiveFromShard(view, copy: message, epoch: epoch)
            case .shared(let message, let member):
                referenced += message.byteCount
                groups.receive(message, for: member)
            case .task(let task): task.run()
            case .events(let events): persistence?.dispatcher.run(events)
            case .batch(let bytes, let lane, let slot): receiver?.receive(bytes, lane: lane, from: slot)
            }
        }
        return referenced
    }

    /// Call it twice a second.
    func timerTick() {
        context.assertConfined()
        counters.progress.add(1)
        handlers.connections.checkDeadlines()
        resumes.timerTick()
        sessions.expireDue()
        opener.timerTick()
        wills.undecided.timerTick()
        sessions.passOnSharedBacklogs()
        delivery.sendLateRetained()
        delivery.streams.timerTick()
        persistence?.timerTick()
        forwarding?.timerTick()
        admission.timerTick()
        ticksUntilSweep -= 1
        if ticksUntilSweep <= 0 {
            ticksUntilSweep = Self.sweepInterval
            routes.sweep()
            groups.sweep()
        }
        acknowledgementTimers.timerTick()
        output.checkStalled()
        drops.reportLosses()
        handlers.connections.sweepAbandoned()
        rules.timerTick(now: context.now)
    }

    /// Runs `answer` when the other nodes have the messages of a ``ShardContext/forwardedRound``.
    func whenForwarded(_ round: UInt64?, answer: @escaping () -> Void) {
        guard let round, let forwarding, round > forwarding.confirmedRound() else { return answer() }
        output.add(round: round, answer: answer)
    }

    /// Sends what the tick has gathered: one commit, one batch per shard and node, one write per connection, one hand-over
    /// per sink. It repeats while wills and rules produce more.
    func endTick() {
        context.assertConfined()
        if output.awaitsRoutes, let forwarding { output.releaseRouted(through: forwarding.confirmedAddition()) }
        committer?.releaseOutput()
        repeat {
            // Rules on client and delivery events have no PUBLISH for their messages to follow.
            pipeline.publishEvents()
            // The commit precedes the batches, so that the other shards' writes follow it in the WAL.
            if let committer {
                if rules.pending.storesRows { rules.storeRows() }
                committer.commitTick()
            }
            // The batches precede the acknowledgements, so that an acknowledged client can rely on the other shards.
            outboxes.post(output: output)
            forwarding?.postBatches()
            if output.awaitsNodes, let forwarding { output.releaseForwarded(through: forwarding.confirmedRound()) }
            output.flush()
        } while !outboxes.isEmpty || pipeline.hasDeferred || committer?.hasUncommittedWrites == true
            || forwarding?.hasUnpostedBatches == true
        persistence?.finishTick()
        rules.endTick(now: context.now)
        handlers.flow.endTick()
        admission.endTick()
    }

    /// The loop has ended. Releases what retains the components in cycles.
    func end() {
        context.endConfinement()
        persistence?.close()
        output.removeAll()
        handlers.flow.removeAll()
        admission.removeAll()
        resumes.removeAll()
        delivery.streams.stopAll()
        wills.undecided.removeAll()
        scheduler.cancelPostponed()
        mailbox.discard()
        handlers.connections.discardAll()
        opener.peers = []
        clientTopics.peers = []
    }
}
