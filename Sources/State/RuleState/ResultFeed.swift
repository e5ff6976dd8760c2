import Logging
import RowQueue
import Storage

/// Hands a state's committed results to a shard, one batch at a time. Confined to the worker's thread.
final class ResultFeed {
    private static let batchBytes = 32 * 1024
    private static let retryInterval: Int64 = 50
    /// Milliseconds after which a missing rule is taken to be gone, and not on its way from another node.
    private static let ruleTimeout: Int64 = 5000

    private let queues: StateQueues
    private var inFlight: (batch: ResultBatch, outcome: Pending<ResultBatch.Outcome>)?
    private let ttl: Int64
    private var position: UInt64 = 0
    private var retryAt: Int64 = 0
    private var ruleMissingSince: Int64?
    /// The batch in flight has waited for its rule in vain.
    private var isDropping = false
    /// All committed results have been acted on.
    private(set) var isIdle = false

    /// The results wait for a rule that is gone.
    private(set) var lacksRule = false

    /// - Parameter ttl: milliseconds for which they do.
    init(_ queues: StateQueues, ttl: Int64) {
        self.queues = queues
        self.ttl = ttl
    }

    var hasAnswer: Bool { inFlight?.outcome.answer != nil }

    /// - Returns: the monotonic time at which to be called again.
    func step(now: Int64) throws(StateQueues.Interruption) -> Int64 {
        if let (batch, outcome) = inFlight {
            guard let answer = outcome.answer else { return .max }
            inFlight = nil
            try finish(batch, answer, now: now)
        }
        guard inFlight == nil else { return .max }
        guard now >= retryAt else { return retryAt }
        let next = try queues.span(of: queues.results, from: position, bytes: Self.batchBytes)
        isIdle = next == nil
        guard let next else { return .max }
        var blocks: [[UInt8]] = []
        guard try queues.read(next, of: queues.results, { blocks.append(Array($0.body)) }) else { return now + 1 }
        let batch = ResultBatch(
            state: queues.name, log: queues.context.log, queueID: queues.results, positions: next, blocks: blocks)
        hand(batch, toActions: !batch.hasOnlyNotes)
        return .max
    }

    private func hand(_ batch: ResultBatch, toActions: Bool) {
        let outcome = Pending<ResultBatch.Outcome>(wake: queues.context.wake)
        inFlight = (batch, outcome)
        queues.context.actions.add(outcome, of: queues.name)
        let host = queues.context.host
        if toActions { host.act(on: batch, done: outcome.finish) } else { host.discard(batch, done: outcome.finish) }
    }

    private func finish(_ batch: ResultBatch, _ outcome: ResultBatch.Outcome, now: Int64) throws(StateQueues
        .Interruption)
    {
        lacksRule = outcome == .noRule && now - (ruleMissingSince ?? now) >= Self.ruleTimeout
        let wasDropping = exchange(&isDropping, with: false)
        switch outcome {
        case .unknown: throw .outdated
        case .postponed: retryAt = now + Self.retryInterval
        case .committed:
            position = batch.positions.upperBound
            if !wasDropping, !batch.hasOnlyNotes { ruleMissingSince = nil }
        case .noRule:
            let since = ruleMissingSince ?? now
            ruleMissingSince = since
            guard lacksRule, now - since >= ttl else { return retryAt = now + 10 * Self.retryInterval }
            lacksRule = false
            drop(batch)
        }
    }

    private func drop(_ batch: ResultBatch) {
        var count = 0
        batch.forEach { _, _ in count += 1 }
        queues.context.logger.warning(
            "Results of a removed rule were dropped, because its actions are gone.",
            metadata: ["rule.id": "\(queues.name.ruleID)", "rule.results": "\(count)"])
        // If that fails, they are dropped again after the next load.
        isDropping = true
        hand(batch, toActions: false)
    }
}
