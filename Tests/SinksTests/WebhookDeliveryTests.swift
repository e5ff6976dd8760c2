import Foundation
import RuleEngine
import Sinks
import Synchronization
import Testing

@testable import Dispatcher

@Suite struct WebhookDeliveryTests {
    @Test func `a row is posted as JSON with its delivery id`() async throws {
        let receiver = try HTTPReceiver()
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url + "/base/")
        settings.path = "mqtt/flow"
        let rig = try SinkRig(.webhook("w", settings))
        try rig.send("c1", 7)
        await rig.settle()
        let request = try #require(receiver.requests.first)
        #expect(request.method == "POST")
        #expect(request.target == "/base/mqtt/flow")
        #expect(request.text == #"{"c":"c1","n":7}"#)
        #expect(request.header("content-type") == "application/json")
        #expect(request.header("idempotency-key")?.count == 32)
        #expect(request.header("webhook-id") == request.header("idempotency-key"))
        #expect(request.header("expect") == nil)
        #expect(rig.worker.status().state == .connected)
        #expect(rig.counters.success == 1)
        rig.drain()
    }

    @Test(arguments: [
        ("503 now and then", 0), ("503 with Retry-After: 0", 1), ("resets", 2), ("garbage", 3), ("429", 4),
        ("slow answers", 5),
        ("hangs", 6),
    ])
    func `nothing is lost and each client's order is kept through faults`(fault: (name: String, kind: Int)) async throws
    {
        let delivered = Mutex<[Mark]>([])
        let receiver = try HTTPReceiver { request, number in
            let fails = number % 7 == 3
            if fails {
                switch fault.kind {
                case 0: return .status(503)
                case 1: return .status(503, headers: ["Retry-After: 0"])
                case 2: return .reset
                case 3: return .garbage
                case 4: return .status(429)
                case 6: return .hang
                default: break
                }
            }
            if let marks = try? Mark.all(in: request.body) { delivered.withLock { $0 += marks } }
            return fault.kind == 5 && fails ? .slow : .status(200)
        }
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url)
        settings.totalTimeout = fault.kind == 6 ? .milliseconds(500) : .seconds(30)
        let rig = try SinkRig(.webhook("w", settings, worker: .quick))
        for number in 0..<60 { for client in 0..<6 { try rig.send("c\(client)", number) } }
        await eventually(60, "all to be delivered: \(rig.counters)") {
            #expect(rig.counters.addsUp)
            return rig.counters.success == 360
        }
        for client in 0..<6 {
            let numbers = delivered.withLock { $0.filter { $0.c == "c\(client)" }.map(\.n) }
            #expect(numbers == Array(0..<60))
        }
        if fault.kind != 5 { #expect(rig.counters.retried > 0) }
        #expect(rig.drain() == 0)
    }

    @Test func `each attempt says which one it is`() async throws {
        let receiver = try HTTPReceiver { _, number in .status(number < 2 ? 503 : 200) }
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url)
        settings.ruleVersion = .v1
        settings.path = "/try/${meta.attempt}"
        settings.headers = [("x-attempt", "no. ${meta.attempt}")]
        settings.body = .text(#"{"attempt":${meta.attempt},"n":${n}}"#)
        let rig = try SinkRig(.webhook("w", settings, worker: .quick))
        try rig.send("c1", 7)
        await rig.settle()
        #expect(receiver.requests.map(\.target) == ["/try/1", "/try/2", "/try/3"])
        #expect(receiver.requests.map { $0.header("x-attempt") } == ["no. 1", "no. 2", "no. 3"])
        #expect(receiver.requests.map(\.text) == (1...3).map { #"{"attempt":\#($0),"n":7}"# })
        rig.drain()
    }

    /// Has so many rows of one client delivered in as few batches as the machine manages.
    private func deliver(_ count: Int, to receiver: HTTPReceiver) async throws -> SinkRig {
        var worker = WorkerSettings.quick
        worker.batch.maxMessages = count
        worker.batch.maxWait = .milliseconds(500)
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        for number in 0..<count { try rig.send("c1", number) }
        await rig.settle()
        return rig
    }

    /// Rows that the receiver refuses, by number, and what else it does meanwhile.
    @Test(arguments: [
        ([7], false), ([0, 99], false), ([0, 1, 2, 40, 41, 98], false), (Array(0..<40), false), ([50], true),
        ([], true),
    ])
    func `a row that is refused takes no others of its batch along`(refused: [Int], fails: Bool) async throws {
        let accepted = Mutex<[Int]>([])
        let receiver = try HTTPReceiver { request, number in
            guard let numbers = try? Mark.all(in: request.body).map(\.n) else { return .garbage }
            if !refused.allSatisfy({ !numbers.contains($0) }) { return .status(400) }
            if fails, number % 3 == 1 { return .status(503) }
            accepted.withLock { $0 += numbers }
            return .status(200)
        }
        defer { receiver.stop() }
        let rig = try await deliver(100, to: receiver)
        #expect(accepted.withLock { $0 } == (0..<100).filter { !refused.contains($0) }, "each once, in order")
        #expect(rig.counters.failed == refused.count && rig.counters.success == 100 - refused.count)
        #expect(rig.counters.addsUp)
        let ids = receiver.requests.compactMap { $0.header("idempotency-key") }
        if !fails { #expect(Set(ids).count == ids.count, "who remembers ids would refuse the parts as well") }
        rig.drain()
    }

    @Test func `a receiver that takes nothing is asked less than twice for each row`() async throws {
        let receiver = try HTTPReceiver { _, _ in .status(422) }
        defer { receiver.stop() }
        let rig = try await deliver(100, to: receiver)
        #expect(rig.counters.failed == 100)
        #expect(receiver.requests.count < 200)
        rig.drain()
    }

    @Test func `a receiver that is down gets everything when it is up, with the id that was tried before`() async throws
    {
        let first = try HTTPReceiver { _, _ in .status(503) }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: first.url), worker: .quick))
        for number in 0..<200 { try rig.send("c\(number % 10)", number) }
        await eventually(60, "the sink to see that its receiver is down") {
            if case .disconnected(let reason) = rig.worker.status().state {
                return reason.contains("503")
            } else {
                return false
            }
        }
        let tried = Set(first.requests.compactMap { $0.header("idempotency-key") })
        first.stop()
        await eventually(60, "the connection to be refused") {
            rig.worker.status().lastError?.contains("connect") == true
        }
        #expect(rig.counters.success == 0)
        #expect(rig.counters.addsUp)
        let second = try HTTPReceiver(port: first.port)
        defer { second.stop() }
        await rig.settle()
        #expect(rig.counters.success == 200)
        let arrived = second.requests.compactMap { $0.header("idempotency-key") }
        #expect(Set(arrived).count == 200)
        #expect(tried.isSubset(of: Set(arrived)))
        #expect(rig.worker.status().state == .connected)
        rig.drain()
    }

    @Test func `without a fault nothing is sent twice, and each delivery has an id of its own`() async throws {
        // The first response waits for the second request, so that the two overlap.
        let secondArrived = DispatchSemaphore(value: 0)
        let receiver = try HTTPReceiver { _, number in
            if number == 0 { _ = secondArrived.wait(timeout: .now() + 25) }
            if number == 1 { secondArrived.signal() }
            return .status(200)
        }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url)))
        for number in 0..<500 { try rig.send("c\(number % 50)", number) }
        await rig.settle()
        let marks = try receiver.requests.flatMap { try Mark.all(in: $0.body) }
        #expect(marks.count == 500)
        #expect(Set(marks).count == 500)
        #expect(Set(receiver.requests.compactMap { $0.header("webhook-id") }).count == 500)
        #expect(receiver.connections <= 50, "one for each client at most")
        #expect(receiver.mostActive > 1)
        rig.drain()
    }

    @Test func `at most one request of a client is under way`() async throws {
        let receiver = try HTTPReceiver { _, _ in .slow }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url)))
        for number in 0..<10 { try rig.send("c1", number) }
        await rig.settle()
        #expect(receiver.mostActive == 1)
        #expect(try receiver.requests.map { try Mark.all(in: $0.body)[0].n } == Array(0..<10))
        rig.drain()
    }

    @Test(arguments: [BatchSettings.Format.jsonArray, .ndjson])
    func `batches carry many records in order`(format: BatchSettings.Format) async throws {
        let receiver = try HTTPReceiver { _, number in number == 1 ? .status(503) : .status(200) }
        defer { receiver.stop() }
        var worker = WorkerSettings.quick
        worker.batch.maxMessages = 100
        worker.batch.maxWait = .milliseconds(20)
        worker.batch.format = format
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        for number in 0..<1000 { try rig.send("c\(number % 3)", number) }
        await rig.settle()
        #expect(rig.counters.success == 1000)
        let requests = receiver.requests
        #expect(requests.count <= 60)
        // The batch that failed came again as it was.
        let failed = requests[1]
        #expect(
            requests.filter { $0.header("webhook-id") == failed.header("webhook-id") }.map(\.text) == [
                failed.text, failed.text,
            ])
        let accepted = requests.enumerated().filter { $0.offset != 1 }.map(\.element)
        let marks = try accepted.flatMap { try Mark.all(in: $0.body) }
        #expect(marks.count == 1000)
        for client in 0..<3 {
            let numbers = marks.filter { $0.c == "c\(client)" }.map(\.n)
            #expect(numbers == numbers.sorted())
        }
        rig.drain()
    }

    @Test func `Retry-After is respected and capped`() async throws {
        let times = Mutex<[ContinuousClock.Instant]>([])
        let receiver = try HTTPReceiver { _, number in
            times.withLock { $0.append(.now) }
            return number == 0 ? .status(503, headers: ["Retry-After: 3600"]) : .status(200)
        }
        defer { receiver.stop() }
        var worker = WorkerSettings.quick
        worker.retry.maxRetryAfter = .milliseconds(300)
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        try rig.send("c1", 1)
        await rig.settle()
        let pause = times.withLock { $0[0].duration(to: $0[1]) }
        #expect(pause >= .milliseconds(295))
        rig.drain()
    }

    @Test(arguments: [
        (400, false), (422, false), (304, false), (410, false), (408, true), (425, true), (500, true), (503, true),
    ])
    func `a status is final or tried again`(status: Int, isRetried: Bool) async throws {
        let receiver = try HTTPReceiver { _, number in .status(number == 0 ? status : 200) }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: .quick))
        try rig.send("c1", 1)
        await rig.settle()
        #expect(rig.counters.success == (isRetried ? 1 : 0))
        #expect(rig.counters.failed == (isRetried ? 0 : 1))
        #expect(rig.counters.retriedSuccess == (isRetried ? 1 : 0))
        if !isRetried { #expect(rig.worker.status().lastError == "HTTP status \(status)") }
        rig.drain()
    }

    @Test func `refused credentials hold everything back and lose nothing`() async throws {
        let receiver = try HTTPReceiver { request, number in
            request.header("authorization") == "Bearer s3cret-canary" && number > 2 ? .status(200) : .status(401)
        }
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url)
        settings.authentication = .bearer(.init("s3cret-canary"))
        let rig = try SinkRig(.webhook("w", settings, worker: .quick))
        for number in 0..<20 { try rig.send("c1", number) }
        await rig.settle()
        #expect(rig.counters.success == 20)
        #expect(receiver.requests.count == 23)
        #expect(!"\(rig.worker.status())".contains("canary"))
        #expect(!"\(settings)".contains("canary"))
        rig.drain()
    }

    /// With the pauses of a test, and an answer for one client alone that would stop the whole action if it meant all.
    @Test(arguments: [403, 500], [DeliveryOrder.client, .none])
    func `a record that is always refused holds up no others`(status: Int, order: DeliveryOrder) async throws {
        let receiver = try HTTPReceiver { request, _ in .status(request.text.contains("\"bad\"") ? status : 200) }
        defer { receiver.stop() }
        var worker = WorkerSettings.quick
        worker.order = order
        worker.breaker.openFor = .milliseconds(300)
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        try rig.send("bad", 0)
        await eventually(60, "attempts") { receiver.requests.count >= (status == 403 ? 2 : 12) }
        for number in 0..<50 {
            try rig.send("good", number)
            await eventually(60, "number \(number): \(rig.counters)") { rig.counters.success == number + 1 }
        }
        #expect(receiver.requests.count { $0.text.contains("good") } == 50)
        rig.drain(0.1)
    }

    @Test(arguments: [("/old", "/new/${c}"), ("/old/${c}", "/new"), ("/old/${c}", "/new/${c}"), ("", "/new/${c}")])
    func `queued rows go to the new URL with their ids`(old: String, new: String) async throws {
        let isDown = Atomic(true)
        let before = try HTTPReceiver { _, _ in isDown.load(ordering: .relaxed) ? .status(503) : .status(200) }
        let after = try HTTPReceiver()
        defer {
            before.stop()
            after.stop()
        }
        var settings = WebhookSettings(url: before.url)
        settings.path = old
        let first = try SinkRig(.webhook("w", settings, worker: .quick))
        for number in 0..<3 { try first.send("c1", number) }
        await eventually(60, "an attempt") { first.counters.retried > 0 }
        settings.url = after.url
        settings.path = new
        try first.edit(to: .webhook("w", settings, worker: .quick))
        for number in 3..<6 { try first.send("c1", number) }
        await eventually(60, "all: \(first.counters)") { first.counters.success == 6 }
        let requests = after.requests
        #expect(requests.allSatisfy { $0.target == new.replacing("${c}", with: "c1") })
        #expect(requests.first?.header("webhook-id") == before.requests.first?.header("webhook-id"))
        #expect(try requests.flatMap { try Mark.all(in: $0.body) }.map(\.n) == Array(0..<6))
        isDown.store(false, ordering: .relaxed)
        first.drain()
    }

    /// The receiver may have taken the first batch: it would take a longer one of the same name for that.
    @Test func `an id never comes with other records than before`() async throws {
        let seen = Mutex<[String: [UInt8]]>([:])
        let isUp = Atomic(false)
        let receiver = try HTTPReceiver { request, _ in
            let id = request.header("idempotency-key") ?? ""
            return seen.withLock { seen in
                let isSame = seen[id, default: request.body] == request.body
                seen[id] = request.body
                return !isSame ? .status(400) : isUp.load(ordering: .relaxed) ? .status(200) : .status(503)
            }
        }
        defer { receiver.stop() }
        var worker = WorkerSettings.quick
        worker.batch.maxMessages = 10
        let first = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        try first.send("c1", 0)
        await eventually(60, "an attempt") { first.counters.retried > 0 }
        try first.edit(to: .webhook("w", WebhookSettings(url: receiver.url + "/"), worker: worker))
        for number in 1..<4 { try first.send("c1", number) }
        await eventually(60, "the rows") { first.counters.received == 4 }
        isUp.store(true, ordering: .relaxed)
        await eventually(60, "all: \(first.counters)") { first.counters.success + first.counters.failed == 4 }
        #expect(first.counters.failed == 0)
        first.drain()
    }

    /// Nothing is here while the breaker is open: what comes then is to be tried when that ends, and not a minute later.
    @Test func `what comes after the last attempt of another is delivered soon`() async throws {
        let isDown = Atomic(true)
        let receiver = try HTTPReceiver { _, _ in isDown.load(ordering: .relaxed) ? .status(503) : .status(200) }
        defer { receiver.stop() }
        var worker = WorkerSettings.quick
        worker.retry.maxAttempts = 2
        worker.breaker.failures = 1
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        try rig.send("c1", 0)
        await eventually(60, "the end of the first") { rig.counters.failed == 1 }
        isDown.store(false, ordering: .relaxed)
        try await Task.sleep(for: .milliseconds(20))
        try rig.send("c1", 1)
        await eventually(60, "the second") { rig.counters.success == 1 }
        rig.drain()
    }

    @Test func `basic credentials are sent`() async throws {
        let receiver = try HTTPReceiver()
        defer { receiver.stop() }
        var settings = WebhookSettings(url: receiver.url)
        settings.authentication = .basic(username: "u", password: .init("p"))
        let rig = try SinkRig(.webhook("w", settings))
        try rig.send("c1", 1)
        await rig.settle()
        #expect(receiver.requests.first?.header("authorization") == "Basic dTpw")
        rig.drain()
    }

    @Test func `an answer that never ends is cut and counts by its status`() async throws {
        let receiver = try HTTPReceiver { _, _ in .status(200, body: 8 << 20) }
        defer { receiver.stop() }
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url)))
        for number in 0..<3 { try rig.send("c1", number) }
        await rig.settle()
        #expect(rig.counters.success == 3)
        #expect(receiver.requests.count == 3)
        rig.drain()
    }

    @Test func `attempts are limited where that is asked for`() async throws {
        let receiver = try HTTPReceiver { _, _ in .status(500) }
        defer { receiver.stop() }
        var worker = WorkerSettings.quick
        worker.retry.maxAttempts = 3
        let rig = try SinkRig(.webhook("w", WebhookSettings(url: receiver.url), worker: worker))
        for number in 0..<5 { try rig.send("c\(number)", number) }
        await rig.settle()
        #expect(rig.counters.failed == 5)
        #expect(rig.counters.retriedFailed == 5)
        #expect(receiver.requests.count == 15)
        rig.drain()
    }

    @Test func `one hanging receiver does not hold up another`() async throws {
        let hanging = try HTTPReceiver { _, _ in .hang }
        let healthy = try HTTPReceiver()
        defer {
            hanging.stop()
            healthy.stop()
        }
        let first = try SinkRig(.webhook("bad", WebhookSettings(url: hanging.url)))
        for number in 0..<50 { try first.send("c\(number)", number) }
        await eventually(60, "requests to hang") { hanging.mostActive == 8 }
        let second = try SinkRig(.webhook("good", WebhookSettings(url: healthy.url)), node: first.node)
        for number in 0..<200 { try second.send("c\(number)", number) }
        await second.settle()
        #expect(second.counters.success == 200)
        #expect(first.counters.addsUp)
        #expect(first.counters.inflight == 8)
        #expect(first.drain(0.2) == 50)
        #expect(first.counters.droppedStopped == 50)
        #expect(first.counters.addsUp)
        #expect(second.counters.dropped == 0)
    }
}
