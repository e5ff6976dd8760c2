import Buffers
import RowQueue

/// Moves dead letters back into sinks' buffers. Each row is rendered by the action as it is configured at that moment, and keeps
/// its `webhook-id`. A dead letter is removed when its row is stored.
///
/// The rules may change during a replay, and give an inline action's id to another one. So a destination is a queue, not an id.
package struct DeadLetterReplay {
    /// Dead letters that were queued, or would be in a dry run.
    package private(set) var replayed = 0
    /// Those that stay, by reason.
    package private(set) var skipped: [String: Int] = [:]

    private let outlets: DeadLetterOutlets
    private let isDryRun: Bool

    /// - Parameters:
    ///   - target: the sink that gets all of them; nil for their own.
    ///   - limit: on those that are queued, the oldest first.
    init(_ filter: DeadLetterFilter, to target: String?, limit: Int, isDryRun: Bool, outlets: DeadLetterOutlets)
        throws(SinkFailure)
    {
        self.outlets = outlets
        self.isDryRun = isDryRun
        var filter = filter
        filter.owners.formIntersection(.actions)
        let targetQueue = target.flatMap(outlets.injector)?.queue
        try outlets.queues.deadLetters.forEachPage(matching: filter) { page throws(SinkFailure) in
            var rest = page[...]
            while let first = rest.first, replayed < limit {
                let letters = rest.prefix(limit - replayed).prefix { $0.sink == first.sink && $0.owner == first.owner }
                rest = rest.dropFirst(letters.count)
                let own = try outlets.queues.queue(of: first)
                if let target {
                    try replay(letters, to: targetQueue, named: target, isOwn: own === targetQueue)
                } else if !first.isOrphan {
                    try replay(letters, to: own, named: first.sink, isOwn: true)
                } else if !first.sink.contains("~"), let redefined = outlets.injector(first.sink) {
                    // A name that is defined again means the same action.
                    try replay(letters, to: redefined.queue, named: first.sink, isOwn: false)
                } else {
                    skip(
                        letters.count,
                        "\(first.sink) is not running because it was removed; define it again, or replay with --to <action>"
                    )
                }
            }
            return replayed < limit
        }
    }

    private mutating func replay(
        _ letters: ArraySlice<DeadLetter>, to queue: ActionQueue?, named sink: String, isOwn: Bool
    ) throws(SinkFailure) {
        guard let injector = queue.flatMap(outlets.queueInjector) else {
            return skip(letters.count, "\(sink) is not running; define or enable it, then replay again")
        }
        guard !isDryRun else { return replayed += letters.count }
        // Once one does not fit, later ones must not overtake it.
        let bufferFull = "the buffer of \(sink) is full; replay again when it has drained"
        guard skipped[bufferFull] == nil else { return skip(letters.count, bufferFull) }
        let queues = outlets.queues
        let held = injector.heldBytes
        var queued: [DeadLetter] = []
        var problems: [String] = []
        let start = queues.runtime.read().wall
        do {
            try queues.local.waitForDisk()
            let injection = try injector.inject { appender in
                for letter in letters {
                    guard problems.last != bufferFull,
                        injector.hasRoom(for: appender.pendingBytes + letter.frame.count, beside: held)
                    else {
                        problems.append(bufferFull)
                        continue
                    }
                    let problem = append(letter, to: appender, of: injector, isOwn: isOwn)
                    if let problem { problems.append("\(sink): \(problem)") } else { queued.append(letter) }
                }
            }
            guard injection.isAccepted else { throw SinkFailure("\(sink) is full or has stopped; replay again") }
            let shared = injection.shared
            if shared.isEmpty {
                if queued.first?.isShared == true { try queues.local.waitForDisk() }
                try queues.deadLetters.remove(queued)
            } else if queued.first?.isShared == true {
                try queues.deadLetters.remove(queued, in: shared)
            } else {
                try queues.shared.commit(shared, on: queues.runtime, timeout: queues.timeouts.commit)
                try queues.deadLetters.remove(queued)
            }
        } catch {
            throw SinkFailure(
                "the replay stopped after \(replayed.counting("dead letter")): \((error as? SinkFailure)?.reason ?? "\(error)")"
            )
        }
        outlets.recorder.record(queued, as: .replayed, "", action: sink, at: start)
        replayed += queued.count
        for problem in problems { skip(1, problem) }
    }

    /// - Returns: why the action cannot take it.
    private func append(_ letter: DeadLetter, to appender: SinkAppender, of injector: RowInjector, isOwn: Bool)
        -> String?
    {
        let use = injector.use(ruleID: letter.ruleID, undefinedAs: .text, payloadEncoding: .auto).index
        let format = appender.encoder.format
        let now = outlets.queues.runtime.read().wall
        return (letter.fallback?.target ?? []).withUnsafeBytes { target in
            let source = RowEncoder.Source(
                definition: letter.fallback?.origin ?? (isOwn ? format.origin : 1), target: target)
            return letter.withFrame { frame in
                guard format.constantTarget != nil || !frame.origin.isEmpty || !frame.target.isEmpty || !target.isEmpty
                else {
                    return "the row has no path, and was stored without its source data"
                }
                return appender.withOutput {
                    appender.encoder.convert(
                        frame, from: source, use: use, ruleID: letter.ruleID, requeuedAt: now, to: $0)
                }
            }
        }
    }

    private mutating func skip(_ count: Int, _ reason: String) { skipped[reason, default: 0] += count }
}
