import Dispatcher
import RowQueue
import RuleEngine
import Sinks
import Synchronization
import TestSupport
import Testing

/// What 404, 405 and redirects mean for a webhook's rows. ``RowJudgeTests`` has the cases that depend on time.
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

        func expect(_ numbers: [Int], _ shape: Shape) {
            let marks = stored.withLock { $0 }
            #expect(marks.map(\.n).sorted() == numbers)
            guard shape.order.isOrdered else { return }
            for own in Dictionary(grouping: marks, by: \.c).values { #expect(own.map(\.n) == own.map(\.n).sorted()) }
        }
    }

    private func awaitFailure(_ rig: SinkRig) async -> String {
        await eventually(60, "the alarm: \(rig.worker.status())") { rig.worker.status().state.reason != nil }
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
        #expect(await awaitFailure(rig).contains("HTTP status 404"))
        let seen = receiver.requests.count
        await eventually(60, "probes") { receiver.requests.count > seen + 20 }
        #expect(rig.counters.failed == 0)
        service.isDown.store(false, ordering: .relaxed)
        await rig.settle()
        service.expect(Array(0..<200), shape)
        #expect(rig.worker.status().state == .connected)
        rig.drain()
    }

    @Test(arguments: zip(Shape.all, [404, 405, 301, 302, 303, 307, 308, 404]))
    func `the status names a wrong URL, and the rows follow the correction in order`(shape: Shape, status: Int)
        async throws
    {
        let service = Service()
        let receiver = try service.start(status: status)
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url + "/wrong")
        settings.authentication = .bearer(.init("s3cret-canary"))
        let rig = try SinkRig(.webhook("w", settings, worker: shape.worker))
        try shape.send(0..<20, to: rig)
        let reason = await awaitFailure(rig)
        #expect(reason.contains("HTTP status \(status)"))
        #expect(reason.contains("a redirect to http://127.0.0.1:1/new/******/…;") == (status < 400))
        try rig.edit(to: .webhook("w", WebhookSettings(url: receiver.url), worker: shape.worker))
        await rig.settle()
        service.expect(Array(0..<20), shape)
        rig.drain()
    }

    @Test(arguments: zip(Shape.all, ["/", "/", "/${c}", "/", "/?c=${c}", "/", "/", "/"]))
    func `refused rows among accepted ones become dead letters`(shape: Shape, path: String) async throws {
        let service = Service()
        let bad = [0, 20, 21]
        let receiver = try service.start { bad.contains($0.n) }
        defer { receiver.stop() }
        var worker = shape.worker
        worker.retry.rowTimeout = .milliseconds(200)
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url + path), worker: worker))
        var end = 30
        try shape.send(0..<end, to: rig)
        try await eventually(60, "the dead letters") {
            if rig.counters.queuing < 100 {
                try shape.send(end..<end + 1, to: rig)
                end += 1
            }
            return rig.counters.failed == bad.count
        }
        await rig.settle()
        service.expect((0..<end).filter { !bad.contains($0) }, shape)
        #expect(rig.counters.failed == bad.count)
        rig.drain()
    }

    @Test(arguments: [404, 410])
    func `a 410 and a status that the user has not listed blame the row at once`(status: Int) async throws {
        let receiver = try Service().start(status: status) { _ in true }
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url)
        settings.listsRetriedStatuses = status == 404
        let rig = try SinkRig(.webhook("w", settings, worker: .quick))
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
