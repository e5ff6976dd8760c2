import Buffers
import Dispatch
import MQTTClient
import MQTTCodec
import NIOCore
import NIOPosix

/// One run: connect, publish and receive, wait for outstanding messages, disconnect.
///
/// Owned by its one event loop; ``run(_:isInterrupted:progress:)`` reaches it only through that loop.
package final class BenchRun: @unchecked Sendable {
    private enum Phase { case connecting, running, draining, finished }

    private static var maxHandshakes: Int { 256 }
    private static var maxDistinctErrors: Int { 8 }
    private static var sweepInterval: Nanoseconds { 250_000_000 }
    /// How long a complete run still listens for duplicates.
    private static var linger: Nanoseconds { 200_000_000 }

    private let options: BenchOptions
    private let loop: any EventLoop
    private let dialer: Dialer
    private let shared = ClientConnection.Shared()
    private let publishers: PublisherPool?
    private let audit: DeliveryAudit
    private let closed = DispatchSemaphore(value: 0)
    private var phase = Phase.connecting
    /// Subscribers come first.
    private var connections: [ClientConnection] = []
    private var subscribers: [Subscriber] = []
    /// The receiver number of each shared subscription.
    private var groups: [String: Int] = [:]
    private var counts = BenchReport.Connections()
    private var errors: [(text: String, clients: Int)] = []
    private var openTime = Nanoseconds(0)
    private var start: (time: Nanoseconds, cpu: Nanoseconds)?
    private var lastSweep = Nanoseconds(0)
    /// The answers counted when the drain last advanced, and when that was.
    private var drained = (answers: 0, time: Nanoseconds(0))
    private var result: BenchReport?

    /// Blocks until the run has ended. Both closures are called on the calling thread, ten times a second.
    /// - Throws: ``BenchError`` if the TLS files cannot be used. Failures of the run itself are in the report.
    package static func run(
        _ options: BenchOptions, isInterrupted: () -> Bool, progress: (BenchReport) -> Void
    ) throws -> BenchReport {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let run = try BenchRun(options, loop: loop)
        loop.execute { run.begin() }
        while run.closed.wait(timeout: .now() + .milliseconds(100)) == .timedOut {
            if isInterrupted() { loop.execute { run.drain() } }
            progress(try loop.submit { run.snapshot() }.wait())
        }
        var report = try loop.submit { run.result ?? run.snapshot() }.wait()
        if options.removesSessions {
            report.sessions = try loop.submit { run.connections.filter(\.wasAccepted).map(\.clientID) }.wait()
        }
        try group.syncShutdownGracefully()
        return report
    }

    private init(_ options: BenchOptions, loop: any EventLoop) throws {
        let run = UInt32.random(in: 0...UInt32.max)
        self.options = options
        self.loop = loop
        do { dialer = try Dialer(options.endpoint, loop: loop) } catch { throw BenchError(Advice.explain(error)) }
        publishers = options.publishers.map {
            PublisherPool($0, client: options.client, run: run, limit: options.limit)
        }
        audit = DeliveryAudit(run: publishers == nil ? nil : run)
        counts.requested = options.connections + (options.publishers?.count ?? 0) + (options.subscribers?.count ?? 0)
    }

    private func begin() {
        shared.notify = { [self] in handle($0) }
        openTime = shared.clock.now
        tick()
    }

    private func handle(_ event: ClientConnection.Event) {
        switch event {
        case .read: publishers?.sendQueued(now: shared.clock.now)
        case .established(let latency):
            counts.established += 1
            counts.latency.record(latency)
            counts.elapsed = shared.clock.now - openTime
        case .failed(let reason):
            counts.failed += 1
            note("Cannot connect to \(options.endpoint.url): \(Advice.explain(reason))")
        case .dropped(let reason):
            counts.dropped += 1
            note("Connection lost: \(Advice.explain(reason))")
        }
    }

    private func note(_ text: String) {
        if let index = errors.firstIndex(where: { $0.text == text }) {
            errors[index].clients += 1
        } else if errors.count < Self.maxDistinctErrors {
            errors.append((text, 1))
        }
    }

    private func tick() {
        let now = shared.clock.now
        if now - lastSweep >= Self.sweepInterval { sweep(now: now) }
        var delay = Nanoseconds(10_000_000)
        switch phase {
        case .connecting:
            connectDue(now: now)
            delay = 1_000_000
        case .running:
            if let publishers { delay = min(delay, publishers.tick(now: now)) }
            if isOver(now: now) { drain() }
        case .draining: if isDrained(now: now) { finish() }
        case .finished: break
        }
        guard phase != .finished else { return }
        // From the time after the work, so that the loop polls the sockets before the next tick.
        loop.scheduleTask(in: .nanoseconds(Int64(delay))) { self.tick() }
    }

    private func sweep(now: Nanoseconds) {
        lastSweep = now
        for connection in connections { connection.checkTimers(now: now) }
        guard phase == .running, let publishers else { return }
        publishers.reopenStalledWindows(now: now)
        if !publishers.hasConnections { drain() }
    }

    /// The first client connects alone: if it fails, the others would fail for the same reason.
    private func connectDue(now: Nanoseconds) {
        let resolved = counts.established + counts.failed
        if counts.failed > 0, counts.established == 0 { return finish() }
        if resolved == counts.requested { return startRunning() }
        let allowed = min(counts.requested, resolved == 0 ? 1 : resolved + Self.maxHandshakes)
        while connections.count < allowed, (now - openTime) >= connections.count * options.connectInterval {
            let connection = makeConnection(connections.count)
            connections.append(connection)
            dialer.open(connection)
        }
    }

    private func makeConnection(_ index: Int) -> ClientConnection {
        var connect = options.client.connect
        guard let wanted = options.subscribers, index < wanted.count else {
            let index = index - subscribers.count
            connect.clientID =
                options.clientIDs.isEmpty ? options.client.identifier(index + 1) : options.clientIDs[index]
            return ClientConnection(connect, role: publishers?[index], shared: shared)
        }
        connect.clientID = options.client.identifier(index + 1) + (publishers == nil ? "" : "_sub")
        var subscriptions: [Subscription] = []
        for template in wanted.filters {
            let filter = options.client.expand(template, number: index + 1)
            if Subscription.isShared(filter), groups[filter] == nil { groups[filter] = index }
            subscriptions.append(Subscription(filter: filter, receiver: groups[filter] ?? index))
        }
        let subscriber = Subscriber(subscriptions: subscriptions, qos: wanted.qos, audit: audit, publishers: publishers)
        subscribers.append(subscriber)
        return ClientConnection(connect, role: subscriber, shared: shared)
    }

    private func startRunning() {
        var table = ReceiverTable()
        for (subscriber, connection) in zip(subscribers, connections) where connection.isEstablished {
            for entry in subscriber.subscriptions { table.add(entry.filter, receiver: entry.receiver) }
        }
        let now = shared.clock.now
        publishers?.start(now: now, fanOut: table.fanOut)
        if publishers?.hasReceivers == false, !subscribers.isEmpty {
            note("No subscriber's filter matches a publisher's topic. Check --topic and --filter.")
            return finish()
        }
        phase = .running
        start = (now, ClientClock.processCPUTime)
    }

    private func isOver(now: Nanoseconds) -> Bool {
        if let duration = options.duration, let start, now - start.time >= duration { return true }
        if counts.dropped == counts.established { return true }
        return publishers?.isExhausted ?? (audit.counts.received >= options.limit ?? .max)
    }

    private func drain() {
        guard phase == .connecting || phase == .running else { return }
        // A gap in a shared subscription may be a message that is still on its way to another member.
        guard phase == .running, publishers != nil || !groups.isEmpty else { return finish() }
        phase = .draining
        drained.time = shared.clock.now
        if let publishers { publishers.stop(now: drained.time) } else { audit.freeze() }
    }

    private func isDrained(now: Nanoseconds) -> Bool {
        guard let publishers else {
            if arrived != drained.answers { drained = (arrived, now) }
            return audit.hasClosedGaps || counts.dropped == counts.established
                || now - drained.time >= options.drainTimeout
        }
        let answers = arrived + publishers.counts.acknowledged + publishers.counts.rejected
        if answers != drained.answers { drained = (answers, now) }
        let isComplete = publishers.isSettled && arrived >= publishers.expectedDeliveries
        return now - drained.time >= (isComplete ? subscribers.isEmpty ? 0 : Self.linger : options.drainTimeout)
    }

    /// Deliveries that count towards the expected ones.
    private var arrived: Int {
        publishers?.isStamped == false ? audit.counts.unstamped : audit.counts.distinct + audit.counts.unchecked
    }

    private func finish() {
        result = finalReport()
        phase = .finished
        let closing = connections.compactMap { $0.disconnect() }
        EventLoopFuture.andAllComplete(closing, on: loop).whenComplete { [closed] _ in closed.signal() }
    }

    private func snapshot() -> BenchReport {
        let now = shared.clock.now
        var report = BenchReport(connections: counts, publishing: publishers?.report(now: now))
        if options.subscribers != nil { report.receiving = audit.counts }
        if let start { (report.elapsed, report.cpuTime) = (now - start.time, ClientClock.processCPUTime - start.cpu) }
        return report
    }

    private func finalReport() -> BenchReport {
        var report = snapshot()
        report.errors = errors.map { $0.clients > 1 ? "\($0.text) (\($0.clients) clients)" : $0.text }
        if let sent = report.publishing {
            if let reason = publishers?.lastRejection {
                report.errors.append("The broker rejected \(sent.rejected.counting("message")): \(reason.eventName).")
            }
            if sent.unacknowledged > 0 {
                report.errors.append(
                    "\(sent.unacknowledged.counting("message was", "messages were")) not acknowledged.")
            }
        }
        guard var received = report.receiving else { return report }
        var reliableLoss = 0
        if let publishers {
            let lost = max(0, publishers.expectedDeliveries - arrived)
            (received.expected, received.lost) = (publishers.expectedDeliveries, lost)
            if publishers.options.qos != .atMostOnce { reliableLoss = lost }
            if let start, received.received > 0 { received.firstTime = min(received.firstTime, start.time) }
        } else if received.hasStamps {
            let gaps = audit.gaps()
            (received.lost, reliableLoss) = (gaps.all, gaps.reliable)
        }
        received.isOrdered = groups.isEmpty
        if reliableLoss > 0 {
            report.errors.append(
                "\(reliableLoss.counting("message of QoS 1 or 2 was", "messages of QoS 1 or 2 were")) lost.")
        }
        if received.duplicatedAtQoS2 > 0 {
            report.errors.append(
                "\(received.duplicatedAtQoS2.counting("message of QoS 2 was", "messages of QoS 2 were")) duplicated.")
        }
        report.receiving = received
        return report
    }
}
