import Buffers
import Dispatcher
import RuleEngine

/// When rules are evaluated: at once, or under load a window of some milliseconds together.
extension RuleStage {
    /// So many messages within ``linger`` are a load under which the next ones gather.
    private static let windowLoad = 8

    /// Runs a topic's rules over a message that was published: now, or with those that follow.
    @inline(__always)
    func run(_ set: RuleSetRunner, message: MessageView) -> StorageEffect {
        windowCount &+= 1
        // The publisher is acknowledged when the WAL has the rows.
        let isStored = set.isStored && message.traits.qos > 0
        if isStored {
            awaitsRows = true
            if set.requiresReplication { awaitsReplication = true }
        }
        if isBatching, set.mayWait, RuleBacklog.accepts(message) {
            backlog.append(message, set, nanoseconds: context.nowNanoseconds)
            if backlog.isFull { evaluateBacklog() }
        } else {
            evaluate(set, message: message)
        }
        return isStored ? .written : []
    }

    @inline(never)
    private func evaluate(_ set: RuleSetRunner, message: MessageView) {
        evaluateBacklog()
        evaluatePublish(set, message)
    }

    private func evaluatePublish(_ set: RuleSetRunner, _ message: MessageView) {
        event.kind = .messagePublish
        event.message = message
        event.receiver = nil
        run(message, set)
    }

    /// What waits comes before anything else that rules are to see.
    func evaluateBacklog() {
        guard !backlog.isEmpty else { return }
        let (now, uptime) = (context.nowNanoseconds, context.uptimeNanoseconds)
        backlog.drain { set, message, nanoseconds in
            context.nowNanoseconds = nanoseconds
            // As much earlier, unless the wall clock was set meanwhile.
            context.uptimeNanoseconds = uptime - max(0, min(now - nanoseconds, linger * 1_000_000))
            evaluatePublish(set, message)
        }
        context.nowNanoseconds = now
        context.uptimeNanoseconds = uptime
    }

    /// Evaluates and gives to the sinks' workers what has gathered, unless it may gather on. At the end of each tick.
    @inline(__always)
    func endTick(now: Int64) {
        tick &+= 1
        if now < windowEnd, isBatching, !dirtyAppenders.contains(where: \.isFull) {
            due = backlog.isEmpty && dirtyAppenders.isEmpty && stateInputs.isEmpty ? .max : windowEnd
        } else {
            finishTick(now: now)
        }
    }

    private func finishTick(now: Int64) {
        handOver()
        guard now >= windowEnd else { return }
        isBatching = linger > 0 && windowCount >= Self.windowLoad
        windowCount = 0
        windowEnd = now + linger
    }

    /// Nothing comes of the client any more: what rules have kept for it goes, once they have seen all.
    func forgetProcess(of clientID: String) {
        guard context.knowsProcesses else { return }
        evaluateBacklog()
        context.forgetProcess(of: clientID)
    }

    /// Gives the log the rows of sinks that keep theirs there. Before the tick's commit.
    func storeRows() {
        let areAwaited = awaitsRows
        if areAwaited || rowStore?.hasPendingJournalEntries == true { evaluateBacklog() }
        let areRequired = awaitsReplication
        (awaitsRows, awaitsReplication) = (false, false)
        for appender in dirtyAppenders where appender.isStored {
            rowStore?.store(appender, areAwaited: appender.requiresReplication ? areRequired : areAwaited)
        }
        if !stateInputs.isEmpty { stateInputs.store(now: shard.now) }
        rowStore?.writeJournal()
    }

    /// Evaluates what waits and gives what has been gathered to the sinks' workers.
    func handOver() {
        evaluateBacklog()
        if !journaledMessages.isEmpty { journaledMessages = [:] }
        if !exactlyOnceMessages.isEmpty { exactlyOnceMessages.removeAll(keepingCapacity: true) }
        if deferred.isEmpty {
            tracer.forgetParents()
            presence.forget()
        }
        due = .max
        guard !dirtyAppenders.isEmpty || !stateInputs.isEmpty else { return }
        if storesRows {
            storeRows()
            // A worker may remove them from the log at once.
            rowStore?.commitRows()
        }
        for appender in dirtyAppenders { appender.handOver() }
        dirtyAppenders.removeAll(keepingCapacity: true)
    }

    /// Whether a sink of these rules asks its publishers to wait.
    @inline(__always)
    func isCongested(_ set: RuleSetRunner?) -> Bool { set?.isCongested(at: tick) ?? false }
}
