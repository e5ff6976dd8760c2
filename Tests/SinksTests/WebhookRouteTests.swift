import Dispatch
import Dispatcher
import RowQueue
import RuleEngine
import Sinks
import Synchronization
import TestSupport
import Testing

/// What 404, 405 and redirects mean for a webhook's rows.
@Suite struct WebhookRouteTests {
    struct Shape: Sendable {
        var clients = 1
        var batch = 1
        var order = DeliveryOrder.client

        static let all = [
            Shape(), Shape(clients: 5), Shape(clients: 60), Shape(batch: 8), Shape(clients: 5, batch: 8),
            Shape(order: .none), Shape(batch: 8, order: .none), Shape(clients: 5, order: .total),
        ]

        var worker: WorkerSettings {
            var worker = WorkerSettings.quick
            worker.batch.maxMessages = batch
            worker.order = order
            return worker
        }

        func send(_ numbers: Range<Int>, to rig: SinkRig) throws {
            for number in numbers { try rig.send("c\(number % clients)", number) }
        }
    }

    /// It refuses the path `/wrong`, and requests with a row that `refuses` matches.
    private final class Service: Sendable {
        let stored = Mutex<[Mark]>([])
        let isDown = Atomic(false)

        func start(status: Int = 404, refuses: @escaping @Sendable (Mark) -> Bool = { _ in false }) throws
            -> HTTPReceiver
        {
            try HTTPReceiver { [self] request, _ in
                let marks = (try? Mark.all(in: request.body)) ?? []
                if isDown.load(ordering: .relaxed) || request.target == "/wrong" || marks.contains(where: refuses) {
                    return .status(status, headers: ["Location: http://me:pw@127.0.0.1:1/new/s3cret-canary/?state=7"])
                }
                stored.withLock { $0 += marks }
                return .status(200)
            }
        }

        /// Keeps the last arrival of each row.
        func forgetEarlyArrivals() {
            stored.withLock { all in
                all = all.indices.filter { i in !all[(i + 1)...].contains { $0.n == all[i].n } }.map { all[$0] }
            }
        }

        func expect(_ numbers: [Int], _ shape: Shape) {
            let marks = stored.withLock { $0 }
            #expect(marks.map(\.n).sorted() == numbers)
            guard shape.order.isOrdered else { return }
            for own in Dictionary(grouping: marks, by: \.c).values { #expect(own.map(\.n) == own.map(\.n).sorted()) }
        }
    }

    private func awaitPause(_ rig: SinkRig) async -> String {
        await eventually(60, "the pause: \(rig.worker.status())") { rig.worker.status().state.reason != nil }
        return rig.worker.status().state.reason ?? ""
    }

    @Test(arguments: Shape.all)
    func `the rows of a deployment wait, and arrive afterwards`(shape: Shape) async throws {
        let service = Service()
        let receiver = try service.start()
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: shape.worker))
        try shape.send(0..<10, to: rig)
        await rig.settle()
        service.isDown.store(true, ordering: .relaxed)
        try shape.send(10..<200, to: rig)
        #expect(await awaitPause(rig).contains("HTTP status 404"))
        let seen = receiver.requests.count
        await eventually(60, "probes") { receiver.requests.count > seen + 20 }
        #expect(rig.counters.failed == 0)
        service.isDown.store(false, ordering: .relaxed)
        await rig.settle()
        // A witness may be the first request after the recovery.
        service.forgetEarlyArrivals()
        service.expect(Array(0..<200), shape)
        #expect(rig.worker.status().state == .connected)
        rig.drain()
    }

    @Test(arguments: zip(Shape.all, [404, 405, 301, 302, 303, 307, 308, 404]))
    func `a wrong URL pauses the action, and its rows follow the correction in order`(shape: Shape, status: Int)
        async throws
    {
        let service = Service()
        let receiver = try service.start(status: status)
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url + "/wrong")
        settings.authentication = .bearer(.init("s3cret-canary"))
        let rig = try SinkRig(.webhook("w", settings, worker: shape.worker))
        try shape.send(0..<20, to: rig)
        let reason = await awaitPause(rig)
        #expect(reason.contains("HTTP status \(status)"))
        #expect(reason.contains("a redirect to http://127.0.0.1:1/new/******/…;") == (status < 400))
        try rig.edit(to: .webhook("w", WebhookSettings(url: receiver.url), worker: shape.worker))
        await rig.settle()
        service.expect(Array(0..<20), shape)
        rig.drain()
    }

    @Test(arguments: Shape.all, TestSize.count([0..<1, 20..<25], full: [0..<1, 20..<21, 20..<25, 79..<80]))
    func `refused rows among accepted ones become dead letters`(shape: Shape, bad: Range<Int>) async throws {
        let service = Service()
        let receiver = try service.start { bad.contains($0.n) }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: shape.worker))
        try shape.send(0..<80, to: rig)
        var end = 80
        if shape.batch > 1, !shape.order.isOrdered {
            // All good rows may arrive before the bad ones are sent alone, which looks like an outage until another comes.
            await eventually(60, "an outcome") {
                rig.counters.failed == bad.count || rig.worker.status().state.reason != nil
            }
            try shape.send(80..<81, to: rig)
            end = 81
        }
        await rig.settle()
        service.expect((0..<end).filter { !bad.contains($0) }, shape)
        #expect(rig.counters.failed == bad.count)
        #expect(rig.worker.status().state == .connected)
        rig.drain()
    }

    @Test func `a bad row does not cost its batch in an outage that follows`() async throws {
        let service = Service()
        let isOver = Atomic(false)
        let receiver = try service.start { mark in
            mark.n == 90 || !isOver.load(ordering: .relaxed) && service.stored.withLock { !$0.isEmpty }
        }
        defer { receiver.stop() }
        var worker = Shape(batch: 100).worker
        worker.batch.maxWait = .seconds(1)
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        try Shape().send(0..<100, to: rig)
        _ = await awaitPause(rig)
        #expect(rig.counters.failed == 0)
        isOver.store(true, ordering: .relaxed)
        await rig.settle()
        service.forgetEarlyArrivals()
        service.expect((0..<100).filter { $0 != 90 }, Shape())
        rig.drain()
    }

    /// The outage lasts for a number of requests. Rows 1 and 2 are the witnesses, in the second and the fourth.
    @Test(arguments: [
        (1, false, [1, 0, 1, 2, 3]), (2, false, [0, 1, 2, 3]), (3, false, [2, 0, 1, 2, 3]), (4, false, [0, 1, 2, 3]),
        (1, true, [1, 2, 3]), (3, true, [2, 1, 2, 3]),
    ])
    func `a witness is sent again if it has overtaken an accepted row`(outage: Int, isFirstBad: Bool, arrivals: [Int])
        async throws
    {
        let service = Service()
        let requests = Atomic(0)
        let isQueued = DispatchGroup()
        isQueued.enter()
        let receiver = try service.start { mark in
            isQueued.wait()
            let number = requests.add(1, ordering: .relaxed).oldValue
            return mark.n != 9 && (number <= outage || isFirstBad && mark.n == 0)
        }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: .quick))
        for number in [9, 0, 1, 2, 3] { try rig.send("c", number) }
        isQueued.leave()
        await rig.settle()
        #expect(service.stored.withLock { $0.map(\.n) } == [9] + arrivals)
        #expect((rig.counters.success, rig.counters.failed) == (isFirstBad ? (4, 1) : (5, 0)))
        rig.drain()
    }

    @Test func `the backlog of a client that is always refused does not pause the action`() async throws {
        let receiver = try Service().start { $0.c == "c0" }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: .quick))
        try Shape(clients: 2).send(0..<100, to: rig)
        await rig.settle()
        #expect((rig.counters.success, rig.counters.failed) == (50, 50))
        rig.drain()
    }

    @Test func `rows that come one by one stop becoming dead letters`() async throws {
        let receiver = try Service().start()
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url + "/wrong"), worker: .quick))
        try rig.send("c", 0)
        await rig.settle()
        try rig.send("c", 1)
        _ = await awaitPause(rig)
        #expect(rig.counters.failed == 1)
        rig.drain(0.1)
    }

    @Test(arguments: [("/${c}", 404), ("/?c=${c}", 307), ("/", 410)])
    func `a URL with placeholders and a 410 blame the row at once`(path: String, status: Int) async throws {
        let receiver = try Service().start(status: status) { _ in true }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url + path), worker: .quick))
        try Shape().send(0..<10, to: rig)
        await rig.settle()
        #expect((rig.counters.failed, receiver.requests.count) == (10, 10))
        rig.drain()
    }

    @Test(arguments: [true, false])
    func `a listed status keeps its meaning`(isSuccess: Bool) async throws {
        let receiver = try Service().start()
        defer { receiver.stop() }
        var (settings, worker) = (WebhookSettings(url: receiver.url + "/wrong"), WorkerSettings.quick)
        if isSuccess {
            settings.policy.success.ranges = [404...404]
        } else {
            settings.policy.retried.ranges = [404...404]
        }
        worker.retry.maxAttempts = 2
        let rig = try SinkRig(.webhook("w", settings, worker: worker))
        try Shape().send(0..<5, to: rig)
        await rig.settle()
        #expect((rig.counters.success, receiver.requests.count) == (isSuccess ? (5, 5) : (0, 10)))
        rig.drain()
    }
}
