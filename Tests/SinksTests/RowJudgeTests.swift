import RuleEngine
import Sinks
import TestSupport
import Testing

@testable import Dispatcher

private let minute: Int64 = 60 * .second
private let timeout = 15 * minute

extension Verdict {
    fileprivate static let notFound = Verdict.retryable(reason: "404", fault: .refused)
    fileprivate static let error = Verdict.retryable(reason: "500", fault: .processing)
    fileprivate static let unavailable = Verdict.retryable(reason: "503")
    fileprivate static let silent = Verdict.retryable(reason: "timeout", fault: .noResponse)
    fileprivate static let declined = Verdict.paused(reason: "retry_when", fault: .declined)
    fileprivate static let orphan = Verdict.paused(reason: "no parent", fault: .refused)
    fileprivate static let invalid = Verdict.paused(reason: "wrong type", fault: .invalid)
    fileprivate static let badRequest = Verdict.permanent(reason: "400")
    fileprivate static let down = Verdict.retryable(reason: "refused", fault: .noConnection)
    fileprivate static let throttled = Verdict.retryable(reason: "429", after: .seconds(6), fault: .overload)

    /// One row or the receiver may cause these.
    fileprivate static let ambiguous: [Verdict] = [notFound, error, unavailable, silent, declined, orphan]
}

/// The outcomes of failing rows with the default settings, on a manual clock.
@Suite struct RowJudgeTests {
    private func model(
        batch: Int = 1, order: DeliveryOrder = .client, seed: UInt64 = 1,
        _ change: (inout WorkerSettings) -> Void = { _ in }
    )
        -> DeliveryModel
    {
        var settings = WorkerSettings.webhook
        settings.batch.maxMessages = batch
        settings.order = order
        change(&settings)
        return DeliveryModel(settings, seed: seed)
    }

    /// A healthy key publishes every five seconds.
    private func keepPublishing(_ model: DeliveryModel, for duration: Int64) {
        for _ in 0..<duration / (5 * .second) {
            model.publish(key: 999)
            model.run(for: 5 * .second)
        }
    }

    private func isInOrder(_ model: DeliveryModel) -> Bool {
        Dictionary(grouping: model.arrivals.map(\.row), by: \.key).values.allSatisfy {
            $0.map(\.number) == $0.map(\.number).sorted()
        }
    }

    private func longestWait(_ model: DeliveryModel, where isIncluded: (DeliveryModel.Row) -> Bool = { _ in true })
        -> Int64
    {
        model.arrivals.filter { isIncluded($0.row) }.map { $0.time - model.published[$0.row.number].time }.max() ?? 0
    }

    /// Broken instances and outages last up to four minutes in all, perhaps after an outage of hours.
    @Test(arguments: TestSize.count(UInt64(1)..<101, full: 1..<5001))
    func `only the bad rows become dead letters, and no row overtakes its key`(seed: UInt64) {
        var random = RandomSource(seed: seed)
        func pick<Element>(_ choices: [Element]) -> Element { choices[Int.random(in: choices.indices, using: &random)] }
        let order: DeliveryOrder = pick([.client, .client, .none, .total])
        let model = model(batch: pick([1, 1, 7, 100]), order: order, seed: seed)
        model.latency = pick([1, 20, 300]) * .millisecond
        model.hasPlaceholder = pick([false, false, true])
        let keys = pick([1, 2, 5, 40])
        let bad = Set((0..<pick([0, 1, 3, 8])).map { _ in pick(Array(0..<150)) })
        // A destination that gets only bad rows looks like a tenant's outage with the other verdicts.
        let refusal = pick(
            model.hasPlaceholder
                ? [.notFound, .error, .declined, .badRequest] : Verdict.ambiguous + [.badRequest, .invalid])
        let longOutage = pick([0, 0, 3 * 60 * minute])
        let outage = pick(Verdict.ambiguous + [.down])
        let faults = (0..<pick([0, 1, 4])).map { _ in
            let start = longOutage + pick(Array(0..<120)) * .second
            return (
                span: start..<start + pick([1, 12, 120]) * .second, share: pick([0.1, 0.5, 0.9, 1]),
                verdict: pick(Verdict.ambiguous + [.down, .throttled])
            )
        }
        var dice = RandomSource(seed: ~seed)
        model.receiver = { rows, time in
            if time < longOutage { return outage }
            let fault = faults.first { $0.span.contains(time) && Double.random(in: 0..<1, using: &dice) < $0.share }
            return fault?.verdict ?? (rows.contains { bad.contains($0.number) } ? refusal : .delivered)
        }
        for number in 0..<150 {
            if number == 50 { model.run(for: longOutage) }
            model.publish(key: pick(Array(0..<keys)))
            model.run(for: pick([0, 0, 200, 3000]) * .millisecond)
        }
        // Only later rows can show that the last bad one is at fault.
        while model.queuedRows > 0, model.time < 2 * longOutage + 24 * 60 * minute {
            model.publish(key: pick(Array(0..<keys)))
            model.run(for: minute)
        }
        #expect(Set(model.deadLetters.map(\.row.number)) == bad)
        #expect(model.arrivals.map(\.row.number).sorted() == model.published.indices.filter { !bad.contains($0) })
        #expect(isInOrder(model) || !order.isOrdered)
        #expect(model.deadLetters.allSatisfy { $0.reason == refusal.reason })
    }

    @Test(arguments: Verdict.ambiguous, [1, 50])
    func `a bad row holds up only its key, and only for the timeout`(verdict: Verdict, batch: Int) {
        let model = model(batch: batch)
        model.receiver = { rows, _ in rows.contains { $0.number == 3 } ? verdict : .delivered }
        for number in 0..<50 { model.publish(key: number % 10) }
        keepPublishing(model, for: 20 * minute)
        #expect(model.deadLetters.map(\.row.number) == [3])
        #expect(model.deadLetters.allSatisfy { (timeout..<timeout + minute).contains($0.time) })
        #expect(model.queuedRows == 0 && isInOrder(model))
        // A batch that may be stored is retried whole before it is halved.
        let limit: Int64 = verdict.fault?.namesRequest == true || batch == 1 ? .second : minute
        #expect(longestWait(model) { $0.key != 3 } < limit)
    }

    @Test(arguments: Verdict.ambiguous)
    func `the only key's next row is tried once after the timeout`(verdict: Verdict) {
        let model = model()
        model.receiver = { rows, _ in rows[0].number == 0 ? verdict : .delivered }
        for _ in 0..<5 { model.publish(key: 0) }
        model.run(for: timeout)
        #expect(model.requests.allSatisfy { $0.rows[0].number == 0 } && model.deadLetters.isEmpty)
        model.run(for: minute)
        #expect(model.requests.suffix(5).map(\.rows[0].number) == [0, 1, 2, 3, 4])
        #expect(model.deadLetters.map(\.row.number) == [0] && model.queuedRows == 0)
    }

    @Test(arguments: Verdict.ambiguous + [.down, .invalid], [1, 30])
    func `an outage of a weekend makes no dead letter`(verdict: Verdict, keys: Int) {
        let model = model(batch: 10)
        model.receiver = { _, time in time < 62 * 60 * minute ? verdict : .delivered }
        for number in 0..<100 { model.publish(key: number % keys) }
        model.run(for: 62 * 60 * minute + minute)
        #expect(model.arrivals.count == 100 && isInOrder(model))
        // That is a probe every ten seconds.
        #expect(model.requests.count < 62 * 60 * 6)
    }

    @Test(arguments: [false, true])
    func `an unknown device does not wait the timeout for each row`(hasPlaceholder: Bool) {
        let model = model()
        model.hasPlaceholder = hasPlaceholder
        model.receiver = { rows, _ in rows[0].key == 0 ? .notFound : .delivered }
        for _ in 0..<500 { model.publish(key: 0) }
        keepPublishing(model, for: 25 * minute)
        #expect(model.deadLetters.count == 500 && model.queuedRows == 0)
        #expect(longestWait(model) < .second)
    }

    @Test func `an outage after two bad rows costs their key no other row`() {
        let model = model()
        model.receiver = { [unowned model] rows, time in
            let isDown = model.deadLetters.count == 2 && time < 30 * minute
            return isDown ? .unavailable : rows[0].number < 2 ? .notFound : .delivered
        }
        for _ in 0..<20 { model.publish(key: 0) }
        keepPublishing(model, for: 35 * minute)
        #expect(model.deadLetters.count == 2 && model.queuedRows == 0)
    }

    @Test func `a key with bad rows goes on when the other keys have fallen silent`() {
        let model = model()
        var bad: Set = [0, 1]
        model.receiver = { rows, _ in bad.contains(rows[0].number) ? .notFound : .delivered }
        for _ in 0..<2 { model.publish(key: 0) }
        keepPublishing(model, for: 25 * minute)
        bad.insert(model.published.count)
        for _ in 0..<2 { model.publish(key: 0) }
        model.run(for: timeout)
        #expect(model.deadLetters.count == 3 && model.queuedRows == 0)
    }

    @Test func `bad rows that fill the memory time out without further evidence`() {
        let model = model(order: .none) { $0.memoryBytes = 1000 }
        model.receiver = { rows, _ in rows[0].key == 0 ? .notFound : .delivered }
        for _ in 0..<9 { model.publish(key: 0) }
        keepPublishing(model, for: minute)
        model.run(for: timeout + minute)
        #expect(!model.deadLetters.isEmpty)
    }

    @Test(arguments: [Verdict.notFound, .error, .orphan], [1, 100])
    func `a gateway with many bad rows catches up`(verdict: Verdict, batch: Int) {
        let model = model(batch: batch)
        func isBad(_ number: Int) -> Bool { number % 10 == 3 || number % 50 == 4 }
        model.receiver = { rows, _ in rows.contains { isBad($0.number) } ? verdict : .delivered }
        for _ in 0..<3600 {
            model.publish(key: 0)
            model.run(for: .second)
        }
        #expect(model.deadLetters.allSatisfy { isBad($0.row.number) } && isInOrder(model))
        #expect(model.queuedRows < 120)
    }

    @Test(arguments: [Verdict.notFound, .error, .declined], [40, 100])
    func `a burst of bad rows from many keys holds up no good row in their batch`(verdict: Verdict, keys: Int) {
        let model = model(batch: 1000)
        model.receiver = { rows, _ in rows.contains { $0.key != 999 } ? verdict : .delivered }
        for key in 0..<keys { model.publish(key: key == keys / 2 ? 999 : key) }
        keepPublishing(model, for: 5 * minute)
        #expect(model.queuedRows == keys - 1 && longestWait(model) < 2 * .second)
    }

    @Test func `a long run of invalid rows holds up the only key for minutes`() {
        let model = model()
        model.receiver = { rows, _ in rows[0].number < 200 ? .invalid : .delivered }
        for _ in 0...200 { model.publish(key: 0) }
        model.run(for: 8 * minute)
        #expect(model.deadLetters.map(\.row.number) == Array(0..<200) && model.arrivals.count == 1)
    }

    @Test func `a batch that may be stored is halved before its attempts end`() {
        let model = model(batch: 8) { $0.retry.maxAttempts = 2 }
        model.receiver = { rows, time in time == 0 ? .silent : rows.contains { $0.number == 5 } ? .error : .delivered }
        for _ in 0..<8 { model.publish(key: 0) }
        model.run(for: minute)
        #expect(model.deadLetters.map(\.row.number) == [5] && model.arrivals.count == 7)
    }

    @Test func `a tenant that is down for hours keeps its rows while others work`() {
        let model = model()
        model.hasPlaceholder = true
        model.receiver = { rows, time in rows[0].key == 0 && time < 180 * minute ? .unavailable : .delivered }
        for _ in 0..<20 { model.publish(key: 0) }
        keepPublishing(model, for: 181 * minute)
        #expect(model.deadLetters.isEmpty && model.queuedRows == 0 && isInOrder(model))
    }

    @Test(arguments: [Verdict.declined, .notFound, .error], [1, 1000])
    func `a run of bad rows holds up good ones for seconds only`(verdict: Verdict, batch: Int) {
        let model = model(batch: batch, order: .none)
        model.receiver = { rows, _ in rows.contains { $0.key == 0 } ? verdict : .delivered }
        for _ in 0..<500 { model.publish(key: 0) }
        model.run(for: .second)
        keepPublishing(model, for: 30 * minute)
        #expect(model.deadLetters.count == 500 && model.queuedRows == 0)
        #expect(longestWait(model) < 20 * .second)
    }

    @Test(arguments: Verdict.ambiguous)
    func `max_attempts ends a row before the timeout, or after it`(verdict: Verdict) {
        for attempts in [3, 40] {
            let model = model {
                $0.retry.maxAttempts = attempts
                $0.retry.timesOutRetriedRows = false
            }
            model.receiver = { rows, _ in rows[0].key == 0 ? verdict : .delivered }
            model.publish(key: 0)
            keepPublishing(model, for: 240 * minute)
            #expect(model.deadLetters.count == 1)
            guard !verdict.isPause else { continue }
            #expect(model.deadLetters.first?.cause == "max_attempts")
            #expect(model.requests.count { $0.rows[0].key == 0 } == attempts)
        }
    }

    @Test func `a 429 with Retry-After pauses all keys, although running requests succeed`() {
        let model = model()
        model.receiver = { rows, time in rows[0].number == 0 && time == 0 ? .throttled : .delivered }
        for number in 0..<40 { model.publish(key: number % 20) }
        model.run(for: 7 * .second)
        #expect(model.requests.allSatisfy { $0.time == 0 || $0.time >= 6 * .second })
        #expect(model.arrivals.count == 40 && isInOrder(model))
    }

    @Test func `a service that throttles for hours loses no row`() {
        let model = model(order: .none)
        var accepted: [Int64: Int] = [:]
        model.receiver = { _, time in
            accepted[time / minute, default: 0] += 1
            return accepted[time / minute, default: 0] <= 10 ? .delivered : .declined
        }
        keepPublishing(model, for: 180 * minute)
        #expect(model.deadLetters.isEmpty && model.arrivals.count > 1500)
    }

    @Test func `a lost idle connection is retried at once, but only once in a row`() {
        let model = model { $0.retry.jitter = .none }
        model.receiver = { _, time in
            time < .second ? .retryable(reason: "closed", fault: .staleConnection) : .delivered
        }
        model.publish(key: 0)
        model.run(for: minute)
        #expect(model.requests.map { $0.time / .millisecond } == [0, 20, 1040])
    }
}
