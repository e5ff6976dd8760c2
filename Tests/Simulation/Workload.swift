import MQTTCodec

/// The clients of a history, and the invariants that take more than one of them to check.
final class Workload {
    /// Milliseconds after the last fault in which everything must arrive.
    static let maxDrainTime: Int64 = 40_000

    private unowned let world: World
    private let publishers: [Publisher]
    private var subscribers: [Subscriber]
    private let workers: [Subscriber]
    private let storedPublisher: Publisher
    private let absentSubscriber: Subscriber
    private let cleanSubscriber: CleanSubscriber
    private let statusSubscriber: StatusSubscriber
    private var devices: [Device] = []
    private let retained: RetainedAudit
    private let overload: Overload
    private let status: StatusAudit
    private let fitness: FitnessAudit
    /// Nil in a history with the default budget.
    let budget: BudgetAudit?

    init(in world: World) {
        self.world = world
        let streams = [
            Stream("t/1", qos: .atLeastOnce), Stream("t/2", qos: .exactlyOnce), Stream("t/0", qos: .atMostOnce),
        ]
        let jobs = Account(Stream("jobs", qos: .atLeastOnce))
        func pair(_ name: String, _ path: Stream.Path) -> [Stream] {
            [Stream("\(name)/1", qos: .atLeastOnce, path: path), Stream("\(name)/2", qos: .exactlyOnce, path: path)]
        }
        let delayed = pair("later", .delayed(seconds: world.draw(1...3)))
        let republished = pair("copy", .republished)
        let paces: [(streams: [Stream], interval: Int64)] =
            [
                ([streams[0], streams[2]], 120), ([streams[1]], 200), ([jobs.stream], 300), (delayed, 500),
                (republished, 400),
            ]
            + [
                ([world.rows.streams[0], world.rows.qos0.stream], 120), ([world.rows.streams[1]], 160),
                (world.state.streams, 160), (world.outages.streams, 200),
            ]
        publishers = paces.map { Publisher($0.streams, every: $0.interval, in: world) }
        let sessions: [(name: String, filter: String, streams: [Stream], expiry: UInt32)] = [
            ("steady", "t/#", streams, .max), ("mobile", "t/#", streams, .max),
            ("short-lived", "t/2", [streams[1]], 12),
            ("delayed", "later/#", delayed, .max), ("republished", "copy/#", republished, .max),
        ]
        subscribers = sessions.map {
            Subscriber($0.name, filter: $0.filter, accounts: $0.streams.map(Account.init), expiry: $0.expiry, in: world)
        }
        subscribers[1].isMobile = true
        workers = (1...2).map { Subscriber("worker-\($0)", filter: "$share/g/jobs", accounts: [jobs], in: world) }
        let stored = Stream("stored", qos: .atLeastOnce)
        storedPublisher = Publisher([stored], every: 1000, in: world)
        absentSubscriber = Subscriber("absent", filter: stored.topic, accounts: [Account(stored)], in: world)
        cleanSubscriber = CleanSubscriber("clean", filter: "t/#", streams: streams, in: world)
        statusSubscriber = StatusSubscriber(in: world)
        retained = RetainedAudit(in: world)
        overload = Overload(bystander: subscribers[0].accounts[0], in: world)
        status = StatusAudit(in: world)
        fitness = FitnessAudit(in: world)
        subscribers += workers + [overload.subscriber, statusSubscriber, absentSubscriber]
        budget = world.limits.diskBudget == nil ? nil : BudgetAudit(in: world)
        if let budget { subscribers.append(budget.subscriber) }
    }

    var witnesses: FaultInjector.Witnesses {
        .init(direct: publishers[1], delayed: publishers[3], stored: storedPublisher)
    }

    func start() throws(Violation) {
        try world.wait(for: "the first subscriptions") {
            subscribers.allSatisfy(\.isSubscribed) && retained.writer.hasBulk
        }
        absentSubscriber.stall = .isOffline
        devices = [
            Device("persistent-device", isPersistent: true, in: world),
            Device("clean-device", isPersistent: false, in: world),
        ]
        let banned = BannedClient(in: world)
        statusSubscriber.observers[banned.topic] = banned.noteWill
        for device in devices { statusSubscriber.observers[device.topic] = device.noteStatus }
        setPublishing(true)
        world.spawn { [self] () throws(Violation) in try banned.alternate { publishers[0].isPublishing } }
        world.spawn(status.askClusterStatus)
        retained.start()
        if world.chance(oneIn: 2) {
            world.after(world.draw(0...60_000)) { [self] in if publishers[0].isPublishing { overload.begin() } }
        }
    }

    func startWatchers() {
        world.presence.start()
        world.outages.start(stored: [publishers[0].streams[0], publishers[1].streams[0]])
    }

    private func setPublishing(_ isPublishing: Bool) {
        for publisher in publishers { publisher.isPublishing = isPublishing }
        for device in devices { device.isActive = isPublishing }
        retained.writer.isPublishing = isPublishing
    }

    /// Adds a session with a filter that no node has, and publishes for it.
    func addSubscriber() {
        let stream = Stream("late/\(subscribers.count)", qos: .atLeastOnce)
        subscribers.append(
            Subscriber(stream.topic, filter: stream.topic, accounts: [Account(stream)], in: world))
        publishers[0].streams = publishers[0].streams.prefix(2) + [stream]
    }

    /// An episode for a cluster without faults: a client, and perhaps a receiver, is slow.
    func runSlowEpisode() throws(Violation) {
        if world.chance(oneIn: 3) { return try loseWorker() }
        try world.run(for: 2000)
        overload.begin()
        try world.wait(for: "the overload ends") { !overload.isActive }
    }

    /// A member of the shared group hangs until it has a backlog, and never comes back.
    private func loseWorker() throws(Violation) {
        let worker = workers[1]
        guard worker.stall == nil else { return }
        try world.wait(for: "the worker's connection") { worker.isConnected }
        worker.stall = .acknowledgesNothing
        try world.run(for: 8000)
        worker.stall = .isOffline
    }

    /// Once the faults have ended, messages flow, and all that was acknowledged arrives.
    func finish() throws(Violation) {
        let start = world.now
        let cleanCount = cleanSubscriber.receivedCount
        try world.wait(for: "an acknowledgement for each publisher, and a message for the clean subscriber") {
            publishers.allSatisfy { $0.acknowledgedAt > start } && cleanSubscriber.receivedCount > cleanCount
                && !overload.isActive
        }
        setPublishing(false)
        subscribers[1].isMobile = false
        absentSubscriber.stall = nil
        budget?.stop()
        try world.wait(for: "the last acknowledgements") {
            (publishers + overload.publishers + [storedPublisher] + (budget?.publishers ?? [])).allSatisfy(\.isIdle)
                && retained.writer.isIdle
        }
        try finishSubscribers()
        try world.outages.finish()
        try retained.finish()
        try world.rows.finish()
        try world.state.finish()
        try world.presence.check()
    }

    private func finishSubscribers() throws(Violation) {
        try world.run(atMost: Self.maxDrainTime) {
            subscribers.allSatisfy { $0.accounts.allSatisfy(\.isComplete) }
                && devices.allSatisfy { $0.awaitedWill == nil }
        }
        for device in devices {
            if let number = device.awaitedWill {
                world.report(
                    .willLost,
                    "\(device.id) has no will for connection \(number), which ended at \(device.vanishedAt) ms")
            }
        }
        var drops = 0
        for subscriber in subscribers where subscriber !== workers[1] {
            for account in subscriber.accounts {
                account.settle(before: .max, for: subscriber.id, in: world)
                drops += account.countableDrops
            }
        }
        guard drops > 0 else { return }
        try world.run(for: 1000)
        guard drops > world.drops.total.messages else { return }
        world.report(
            .dropNotCounted, "full queues dropped \(drops) messages, and \(world.drops.total.messages) were counted")
    }
}
