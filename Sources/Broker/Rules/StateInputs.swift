import Dispatcher
import RuleEngine
import RuleState
import Windows

/// The inputs that a shard has made for stateful rules and has not given to the session log yet. Confined to its shard.
final class StateInputs {
    /// Nil on a node without a session log, where no acknowledgement waits.
    private let rowStore: (any RowStore)?
    /// Those of the enabled rules.
    var channels: [StateChannel] = []
    /// Set while the results of a replay are republished, which must not enter any live state: the rules that have been
    /// skipped.
    var bypassed: Set<String>?
    private var writers: [InputWriter] = []
    /// An acknowledgement depends on some of them.
    private var areAwaited = false

    init(_ rowStore: (any RowStore)?) { self.rowStore = rowStore }

    var isEmpty: Bool { writers.isEmpty }
    var mayRefuse: Bool { !channels.isEmpty && channels.contains(where: \.refusesMessages) }

    /// Queues what a rule has selected of an event.
    /// - Parameter archives: the keys of those that have the event's message.
    /// - Throws: also if the log cannot take it.
    func add(
        _ values: RowList, of event: any EventColumns, _ record: RowEvent, message: MessageView?, archives: UInt64,
        filtered: FilteredMessage?, to writer: InputWriter, in context: EvaluationContext, templates: TemplateContext
    ) throws(EvaluationError) {
        let channel = writer.channel
        let isRepublished = message?.traits.ruleCount ?? 0 > 0
        let isAwaited = rowStore != nil && message?.traits.qos ?? 0 > 0
        if let obstacle = channel.obstacle {
            // A client's message has passed the check for a refusal, and its acknowledgement waits for the log.
            guard isAwaited, !channel.rule.settings.skipsWhenUnavailable, !isRepublished || obstacle == .noQuorum else {
                throw .rejected(name: "state_unavailable", reason: obstacle.rawValue)
            }
        }
        var source = InputSource()
        source.clientID = record.clientID
        source.topic = record.topic
        source.message = filtered
        source.hops = message?.traits.hops ?? 0
        source.isOwn = isRepublished && message?.publisher.map { $0.ruleID ?? $0.clientID } == channel.name.ruleID
        if archives != 0 {
            let id = StateTraceID(high: record.messageID.high, low: record.messageID.low)
            source.trace = StateTrace(id, archives: archives)
        }
        if writer.isEmpty { writers.append(writer) }
        if isAwaited { areAwaited = true }
        try writer.append(
            values, of: event, from: source, isExactlyOnce: record.isExactlyOnce, requiredEpoch: record.requiredEpoch,
            in: context, templates: templates)
    }

    func store(now: Int64) {
        for writer in writers {
            if let rowStore { rowStore.store(writer, areAwaited: areAwaited) } else { writer.submit(now: now) }
        }
        writers.removeAll(keepingCapacity: true)
        areAwaited = false
    }
}
