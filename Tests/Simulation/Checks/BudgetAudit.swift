/// Under a small `queues.disk_budget`, a receiver stays down and a subscriber stays offline until their queues are full.
///
/// The ``RowAudit`` and the ``Subscriber`` account for each acknowledged row and message, also during faults. While no
/// fault interferes, this checks the sizes of the two queues, and that only the full action's messages are refused.
final class BudgetAudit {
    static let bytes = 2 << 20
    /// The size of each row's body, and of each message for the subscriber.
    static let itemBytes = 12_000
    /// A queue's share in rows or messages. One queue gets half of the budget, and exceeds that until the nodes learn of
    /// its size. The second gets half of the rest, less what the history's other queues take.
    private static let shares = (bytes / 8 / itemBytes)...(bytes * 5 / 8 / itemBytes)
    /// Milliseconds in which all nodes learn that a fault has ended or a queue has shrunk.
    private static let settlingTime: Int64 = 5000

    let subscriber: Subscriber
    let publishers: [Publisher]
    private unowned let world: World
    private let messages = Stream("budget/messages", qos: .atLeastOnce, payloadBytes: itemBytes)
    private var refusals = 0
    /// When the receiver's backlog was last seen to be as large as a share may be.
    private var largeAt: Int64 = 0

    init(in world: World) {
        self.world = world
        subscriber = Subscriber("budget", filter: messages.topic, accounts: [Account(messages)], in: world)
        subscriber.capacity = Self.shares.lowerBound
        publishers = [world.rows.downStreams, [world.rows.upStream], [messages]].map {
            Publisher($0, every: 600, in: world)
        }
        for stream in world.rows.downStreams { stream.onRefusal = { [unowned self] in checkRowRefusal(of: $0) } }
        for stream in [world.rows.upStream, messages] {
            stream.onRefusal = { [unowned self, topic = stream.topic] message in
                guard isUndisturbed(since: message.sentAt) else { return }
                world.report(.refusedBelowShare, "a message on \(topic) was refused, which no full action takes")
            }
        }
    }

    private var backlog: Int { world.rows.backlog(of: RuleBook.downReceiver) }

    /// Offers each queue more than its share, and leaves the outages on. Blocks.
    func exhaust() throws(Violation) {
        try world.run(for: Self.settlingTime)
        let startedAt = world.now
        world.trace("budget", "the outages begin")
        setOutages(true)
        let count = Self.shares.upperBound + 20
        for _ in 0..<count {
            for publisher in publishers { publisher.publish(count: 1) }
            try world.run(for: 100)
        }
        try world.wait(for: "the answers under the budget") { publishers.allSatisfy(\.isIdle) }
        if isUndisturbed(since: startedAt) { check("an action's queue", keeps: backlog, of: count) }
        try checkSession(since: startedAt)
        for publisher in publishers { publisher.isPublishing = true }
    }

    /// Sometimes ends or begins the outages during the next episode, so that its faults also meet draining queues.
    func scheduleChange() {
        guard world.chance(oneIn: 3) else { return }
        world.after(world.draw(0...2000)) { [self] in
            if publishers[0].isPublishing { setOutages(!world.rows.isInLongOutage) }
        }
    }

    func stop() {
        for publisher in publishers { publisher.isPublishing = false }
        setOutages(false)
    }

    private func setOutages(_ areOn: Bool) {
        world.rows.isInLongOutage = areOn
        subscriber.stall = areOn ? .isOffline : nil
    }

    private func isUndisturbed(since time: Int64) -> Bool {
        world.isCalm(since: time - Self.settlingTime) && world.readiness.hasServed(since: time)
    }

    private func checkRowRefusal(of message: Stream.Message) {
        refusals += 1
        guard backlog < Self.shares.lowerBound else { return largeAt = world.now }
        guard message.sentAt > largeAt + Self.settlingTime, isUndisturbed(since: message.sentAt) else { return }
        world.report(.refusedBelowShare, "a message was refused while its action had \(backlog) rows")
    }

    /// Lets the subscriber fetch its queue, and takes it offline again. Blocks.
    private func checkSession(since start: Int64) throws(Violation) {
        guard let last = messages.acknowledgements.last?.number else { return }
        subscriber.stall = nil
        try world.run(atMost: Workload.maxDrainTime) { subscriber.accounts[0].received.contains(last) }
        subscriber.stall = .isOffline
        world.drops.watch(for: 1000)
        try world.run(for: 1000)
        guard isUndisturbed(since: start) else { return }
        let (kept, acknowledged) = (subscriber.accounts[0].received.count, messages.acknowledgements.count)
        check("a session's queue", keeps: kept, of: acknowledged)
        if world.drops.total.messages < acknowledged - kept {
            world.report(
                .dropNotCounted, "a session lost \(acknowledged - kept) messages, and \(world.drops.total) were counted"
            )
        }
        if refusals > 0, kept < acknowledged { world.reached.insert(.exhaustedBudget) }
    }

    private func check(_ queue: String, keeps kept: Int, of offered: Int) {
        let detail = "\(queue) took \(kept) of \(offered), with \(Self.itemBytes) bytes each"
        world.trace("budget", detail)
        if kept > Self.shares.upperBound { world.report(.boundExceeded, detail) }
        if kept < Self.shares.lowerBound { world.report(.droppedBelowBound, detail) }
    }
}
