import MQTTCodec

/// The clients of a history, and the invariants that take more than one of them to check.
final class Workload {
    private unowned let world: World
    private let publishers: [Publisher]
    private var subscribers: [Subscriber]
    private let workers: [Subscriber]
    private let retainer: RetainedWriter
    /// By node, the reader that checks it since it has become ready.
    private var readers: [String: RetainedReader] = [:]

    init(in world: World) {
        self.world = world
        let streams = [Stream("t/1", qos: .atLeastOnce), Stream("t/2", qos: .exactlyOnce)]
        let jobs = Account(Stream("jobs", qos: .atLeastOnce))
        publishers = (streams + [jobs.stream] + world.rows.streams + world.state.streams).map {
            Publisher("publisher-\($0.topic)", streams: [$0], in: world)
        }
        subscribers = [("steady", UInt32.max), ("mobile", .max), ("short-lived", 12)].map { name, expiry in
            Subscriber(name, filter: "t/#", accounts: streams.map(Account.init), expiry: expiry, in: world)
        }
        subscribers[1].isMobile = true
        workers = (1...2).map { Subscriber("worker-\($0)", filter: "$share/g/jobs", accounts: [jobs], in: world) }
        retainer = RetainedWriter(in: world)
    }

    func start() throws(Violation) {
        try world.wait(for: "the first subscriptions") {
            (subscribers + workers).allSatisfy(\.isSubscribed) && retainer.hasBulk
        }
        setPublishing(true)
        checkReadyNodes()
    }

    private func setPublishing(_ isPublishing: Bool) {
        for publisher in publishers { publisher.isPublishing = isPublishing }
        retainer.isPublishing = isPublishing
    }

    /// Adds a session with a filter that no node has, and publishes for it.
    func addSubscriber() {
        let stream = Stream("late/\(subscribers.count)", qos: .atLeastOnce)
        subscribers.append(Subscriber(stream.topic, filter: stream.topic, accounts: [Account(stream)], in: world))
        for publisher in publishers.prefix(1) { publisher.streams = [publisher.streams[0], stream] }
    }

    /// A member of the shared group hangs until it has a backlog, and never comes back.
    func loseWorker() throws(Violation) {
        let worker = workers[1]
        guard !worker.isHung else { return }
        try world.wait(for: "the worker's connection") { worker.isConnected }
        worker.isHung = true
        try world.run(for: 8000)
        worker.disconnect(for: .max / 2)
    }

    /// A node that is ready has the retained messages.
    private func checkReadyNodes() {
        let sample = stride(from: 0, to: RetainedWriter.bulk.count, by: 9).map { RetainedWriter.bulk[$0] }
        for node in world.nodes {
            guard node.isReady else {
                readers.removeValue(forKey: node.name)?.end()
                continue
            }
            let reader = readers[node.name] ?? RetainedReader(sample, on: node)
            readers[node.name] = reader
            if let values = reader.values, values.count < sample.count {
                world.report(
                    .retainedMissing,
                    "\(node.name) is ready, and has \(values.count) of \(sample.count) retained messages")
            }
        }
        world.after(20) { [self] in checkReadyNodes() }
    }

    /// Once the faults have ended, messages flow, and all that was acknowledged arrives.
    func finish() throws(Violation) {
        let start = world.now
        try world.wait(for: "an acknowledgement for each publisher") {
            publishers.allSatisfy { $0.acknowledgedAt > start }
        }
        setPublishing(false)
        subscribers[1].isMobile = false
        try world.wait(for: "the last acknowledgements") { publishers.allSatisfy(\.isIdle) && retainer.isIdle }
        for subscriber in subscribers + workers {
            for account in subscriber.accounts {
                while let missing = account.firstMissing(before: .max) {
                    try world.wait(for: "\(subscriber.id) has not got \(missing)", else: .messageLost) {
                        account.firstMissing(before: .max) != missing
                    }
                }
            }
        }
        for node in world.nodes where node.isMember { try checkRetained(on: node) }
        try world.rows.finish()
        try world.state.finish()
    }

    private func checkRetained(on node: SimulatedNode) throws(Violation) {
        var reader = RetainedReader(RetainedWriter.changing, on: node)
        try world.wait(for: "\(node.name) has other retained messages than were acknowledged", else: .retainedWrong) {
            guard let values = reader.values else { return false }
            if RetainedWriter.changing.allSatisfy({ retainer.allows(values[$0] ?? "", on: $0) }) { return true }
            reader = RetainedReader(RetainedWriter.changing, on: node)
            reader.nextAttempt = world.now + 1000
            return false
        }
    }
}
