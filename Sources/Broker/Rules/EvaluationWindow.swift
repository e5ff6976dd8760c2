import RuleEngine

/// Decides when published messages are evaluated: at once, or under load some milliseconds' worth together. Confined to its
/// shard. [ADR-0006]
final class EvaluationWindow {
    /// After this many messages within ``linger``, the next ones are batched.
    private static let batchingLoad = 8

    /// Milliseconds for which messages and rows may gather. 0 for a shard whose loop has no timer.
    var linger: Int64 = 0
    /// When the loop must run another tick for them, in monotonic milliseconds.
    private(set) var due = Int64.max

    private let evaluator: RuleEvaluator
    private let context: EvaluationContext
    private let backlog = RuleBacklog()
    private var end: Int64 = 0
    private var count = 0
    private var isBatching = false

    init(evaluator: RuleEvaluator) {
        self.evaluator = evaluator
        context = evaluator.context
    }

    /// - Returns: false if the message cannot wait, and is to be given to ``evaluate(_:for:)``.
    @inline(__always)
    func add(_ message: MessageView, for set: RuleSetRunner) -> Bool {
        count &+= 1
        guard isBatching, set.mayWait, RuleBacklog.accepts(message) else { return false }
        backlog.append(message, set, nanoseconds: context.nowNanoseconds)
        if backlog.isFull { evaluateBacklog() }
        return true
    }

    @inline(never)
    func evaluate(_ message: MessageView, for set: RuleSetRunner) {
        evaluateBacklog()
        evaluator.run(set, published: message)
    }

    /// It must precede any other evaluation, so that rules see events in their order.
    func evaluateBacklog() {
        guard !backlog.isEmpty else { return }
        let now = context.nowNanoseconds
        let uptime = context.uptimeNanoseconds
        backlog.drain { set, message, nanoseconds in
            context.nowNanoseconds = nanoseconds
            // As much earlier, unless the wall clock was set meanwhile.
            context.uptimeNanoseconds = uptime - max(0, min(now - nanoseconds, linger * 1_000_000))
            evaluator.run(set, published: message)
        }
        context.nowNanoseconds = now
        context.uptimeNanoseconds = uptime
    }

    @inline(__always)
    func isOpen(at now: Int64) -> Bool { now < end && isBatching }

    /// Asks for a tick at the window's end if messages or rows have gathered.
    @inline(__always)
    func schedule(hasRows: Bool) { due = backlog.isEmpty && !hasRows ? .max : end }

    /// Evaluates the backlog. The caller hands the rows over.
    @inline(__always)
    func close() {
        evaluateBacklog()
        due = .max
    }

    /// Ends the window with this tick.
    func endEarly() { end = .min }

    /// Begins the next window if this one has ended.
    @inline(__always)
    func advance(to now: Int64) {
        guard now >= end else { return }
        isBatching = linger > 0 && count >= Self.batchingLoad
        count = 0
        end = now + linger
    }
}
