import Buffers
import Dispatcher
import RowQueue
import RuleEngine

/// Collects what the rules do with one published message, for the archives that take it. Confined to its shard. [ADR-0038]
final class MessageTracer {
    /// Where a message comes from, unless a client has just published it.
    enum Origin {
        case message(SourceMessageID)
        case delayed
        case will
    }

    /// A FOREACH may give thousands of rows.
    private static let maxStepBytes = 32 << 10

    /// The keys of the archives that have the message or may still take it; 0 while nothing is recorded.
    private(set) var archives: UInt64 = 0
    /// Of the active rules.
    var generation = 0
    /// Whether any of them archives.
    var hasArchives = false

    /// Whether the event is a publish that an archive may take.
    private var isListening = false
    private var takers: [SinkAppender] = []
    private let steps = OutputBuffer(capacity: 1024)
    private var hasOmitted = false
    /// By the id of a message that the rules have not seen yet.
    private var origins: [MessageID: Origin] = [:]

    /// - Parameter pending: the keys of archives whose rules have other actions too, and so may come after other rules.
    @inline(__always)
    func begin(pending: UInt64) {
        isListening = true
        archives = pending
    }

    /// Gives the record to the archives that have taken the message, unless it is empty.
    func end(_ id: MessageID, at milliseconds: Int64) {
        let parent = origins.isEmpty ? nil : takeOrigin(of: id)
        guard !steps.isEmpty || parent != nil else { return reset() }
        for archive in takers {
            archive.extendLastRow { output in
                TraceRecord.append(
                    SourceMessageID(id), at: milliseconds, generation: generation,
                    parent: parent ?? .none, steps: steps.bytes, to: output)
            }
        }
        reset()
    }

    /// - Returns: the message's parent. Any other origin becomes a step.
    @inline(never)
    private func takeOrigin(of id: MessageID) -> SourceMessageID? {
        let noDetail = Bytes(start: nil, count: 0)
        switch origins.removeValue(forKey: id) {
        case .message(let parent): return parent
        case .delayed: TraceRecord.appendStep(rule: "", .delayed, detail: noDetail, to: steps)
        case .will: TraceRecord.appendStep(rule: "", .will, detail: noDetail, to: steps)
        case nil: break
        }
        return nil
    }

    /// Collects the steps of a dead letter's replay, for the archives that have its message.
    /// - Returns: the steps, in the form of ``TraceRecord/appendStep(rule:action:_:attempts:status:detail:to:reference:)``.
    func recordReplay(for archives: UInt64, _ body: () -> Void) -> [UInt8] {
        collect(for: archives, body) { Array($0) }
    }

    /// Gives `use` the steps that `body` takes outside the evaluation of a message.
    func collect<Result>(for archives: UInt64, _ body: () -> Void, _ use: (Bytes) -> Result) -> Result {
        if archives != 0 { begin(pending: archives) }
        body()
        defer { reset() }
        return use(steps.bytes)
    }

    @inline(__always)
    private func reset() {
        takers.removeAll(keepingCapacity: true)
        steps.removeAll()
        archives = 0
        isListening = false
        hasOmitted = false
    }

    /// When the rules have seen all messages so far.
    func forgetOrigins() { if !origins.isEmpty { origins.removeAll(keepingCapacity: true) } }

    // MARK: Steps

    @inline(__always)
    func note(_ rule: InstalledRule, _ result: TraceResult, _ detail: @autoclosure () -> String = "") {
        guard archives != 0, !rule.isArchiveEntry else { return }
        add(rule, "", result, detail()) { $0.append(rule.sqlVersion) }
    }

    @inline(__always)
    func note(_ rule: InstalledRule, action index: Int, _ result: TraceResult, _ detail: @autoclosure () -> String) {
        if archives != 0 { add(rule, rule.actions[index].traceName, result, detail()) { _ in } }
    }

    /// The appender has just been given a row.
    /// - Parameters:
    ///   - id: the row's, unless the appender has chosen it.
    ///   - failure: why it could not render it.
    @inline(__always)
    func note(
        _ rule: InstalledRule, appended appender: SinkAppender, id: DeliveryID?, failure: EvaluationError?,
        detail: String
    ) {
        guard isListening else { return }
        if appender.archiveKey != 0, failure == nil {
            note(archivedBy: appender)
        } else if archives != 0 {
            let isQueued = appender.isLastRowQueued
            add(rule, appender.sinkID, isQueued ? .queued : .failed, failure?.name ?? detail) {
                if isQueued { (id ?? appender.lastID).append(to: $0) }
            }
        }
    }

    @inline(__always)
    func note(archivedBy archive: SinkAppender) {
        guard isListening else { return }
        archives |= archive.archiveKey
        if !takers.contains(where: { $0 === archive }) { takers.append(archive) }
    }

    /// The message has become a dead letter of the rule; without an id, it was not kept.
    func note(_ rule: InstalledRule, letter id: DeliveryID?, _ detail: String) {
        guard archives != 0 else { return }
        add(rule, DeadLetter.sink(ofRule: rule.id), id == nil ? .dropped : .deadLetter, detail) { id?.append(to: $0) }
    }

    func note(_ rule: InstalledRule, republished child: MessageView, of parent: SourceMessageID) {
        if hasArchives, parent != .none { origins[child.id] = .message(parent) }
        guard archives != 0, hasRoom(rule) else { return }
        TraceRecord.appendStep(
            rule: rule.id, action: InstalledAction.republishName, .republished, detail: child.topic, to: steps,
            reference: SourceMessageID(child.id).append)
    }

    /// For a reply or a republished dead letter.
    func note(_ child: MessageID, madeOf parent: SourceMessageID) { origins[child] = .message(parent) }

    /// The message is about to be published.
    func note(_ id: MessageID, from origin: Origin) { if hasArchives { origins[id] = origin } }

    @inline(never)
    private func add(
        _ rule: InstalledRule, _ action: String, _ result: TraceResult, _ detail: String,
        reference: (OutputBuffer) -> Void
    ) {
        // The rules' own results are bounded by their number.
        guard action.isEmpty || hasRoom(rule) else { return }
        withBytes(detail) {
            TraceRecord.appendStep(rule: rule.id, action: action, result, detail: $0, to: steps, reference: reference)
        }
    }

    private func hasRoom(_ rule: InstalledRule) -> Bool {
        guard steps.count >= Self.maxStepBytes else { return true }
        if !exchange(&hasOmitted, with: true) { add(rule, "", .omitted, "") { _ in } }
        return false
    }
}

extension SourceMessageID {
    init(_ id: MessageID) { self.init(high: id.high, low: id.low) }
}
