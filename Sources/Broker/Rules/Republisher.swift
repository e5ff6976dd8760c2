import Buffers
import Dispatcher
import Logging
import MQTTCodec
import RowQueue
import RuleEngine
import RuleState
import Windows

/// Turns rows into messages, and logs those that it could not. Confined to its shard. [EMQX rule-sql: republish]
final class Republisher {
    /// A rule's failed republishes since its last log line.
    private struct Failures {
        var nextReport: Int64 = 0
        var count = 0
        /// Of the first one. The others mostly have the same.
        var reason = ""
    }

    /// Milliseconds between two log lines for one rule.
    private static let reportInterval: Int64 = 60_000
    /// A payload may have this size or that of the largest packet. The next rule's limits grow with it, so it needs a bound
    /// that does not grow with them.
    private static let payloadAllowance = EvaluationLimits.outputBytes

    /// Set once by the shard, which owns it.
    unowned var topics: (any TopicCheck)?

    private let writer: RowWriter
    private let deferred: DeferredMessages
    private let repeats: RepeatedMessages
    private let presence: SenderPresence
    private let shard: ShardContext
    /// By rule.
    private var failures: [String: Failures] = [:]

    init(
        writer: RowWriter, deferred: DeferredMessages, repeats: RepeatedMessages, presence: SenderPresence,
        shard: ShardContext
    ) {
        self.writer = writer
        self.deferred = deferred
        self.repeats = repeats
        self.presence = presence
        self.shard = shard
    }

    /// A message that this same rule has published is not published again. That is a success, as in EMQX.
    /// - Parameter index: the action's position in the rule.
    func publish(
        _ row: Value, by republish: InstalledRepublish, at index: Int, _ runner: RuleRunner, event: any EventColumns,
        message: MessageView?
    ) throws(EvaluationError) {
        do throws(EvaluationError) {
            let hops = (message?.traits.hops ?? 0) &+ 1
            let ruleCount = message?.traits.ruleCount ?? 0
            try checkLimits(after: ruleCount, runner.rule)
            let isComputed = runner.rule.state?.rule.kind ?? .filter != .filter
            var origin = try RepublishEvent(event, isComputed: isComputed, in: writer.context)
            // A message from the disk or another node has the rule's id as its client id.
            if ruleCount > 0 { origin.republishedBy = message?.publisher.map { $0.ruleID ?? $0.clientID } }
            let templates = writer.templates(for: runner.rule)
            guard var made = try republish.action.message(row: row, event: origin, context: templates) else {
                runner.counters.republished[index].success.add(1)
                return noteFailure(of: runner, "the message came from this rule")
            }
            // A past result must not replace the present one.
            if made.retain, writer.isBackfilling { made.retain = false }
            // The copy of another broker's retained message must not outlive it.
            if made.retain, made.messageExpiryInterval == nil, let packet = (event as? SourceEvent)?.message?.packet,
                packet.isRetained
            {
                made.messageExpiryInterval = packet.messageExpiryInterval
            }
            if let problem = made.problem(maxTopicLevels: shard.settings.maxTopicLevels) {
                throw .republish(problem)
            }
            try checkSize(made.payload.count)
            let isReplyAuthorized = made.responseTopic.map { republish.authorizes($0, parent: message) } ?? false
            let child = made.message(
                by: runner.publisher, hops: hops, isUnacknowledged: writer.record.isExpendable,
                isReplyAuthorized: isReplyAuthorized, on: shard)
            try enqueue(child, PendingRepublish(counters: runner.counters, action: index), of: message, runner.rule)
        } catch {
            noteFailure(of: runner, error.explanation)
            throw error
        }
    }

    private func checkLimits(after ruleCount: UInt8, _ rule: InstalledRule) throws(EvaluationError) {
        guard ruleCount < rule.maxHops else {
            throw .republish("the message has passed through \(ruleCount.counting("rule"))")
        }
        guard ruleCount == 0 || deferred.hasRoomForChained else {
            throw .republish("republished messages have already triggered \(deferred.chainedCount) others")
        }
    }

    private func checkSize(_ bytes: Int) throws(EvaluationError) {
        let limit = max(shard.settings.maxPacketSize, Self.payloadAllowance)
        guard bytes > limit else { return }
        throw .republish("the payload has \(bytes) bytes, over the limit of \(limit); raise mqtt.max_packet_size")
    }

    /// A special topic and a typed payload are checked here, while the parent can still become a dead letter.
    private func enqueue(
        _ child: Message, _ republish: PendingRepublish, of parent: MessageView?, _ rule: InstalledRule
    )
        throws(EvaluationError)
    {
        var republish = republish
        let isChained = parent?.traits.ruleCount ?? 0 > 0
        if let topics {
            do throws(MessageRejection) {
                republish.hasReservation = try topics.reserve(for: child)
            } catch {
                republish.rejection = error
                deferred.append(child, from: republish, isChained: isChained)
                throw error.error
            }
        }
        let id = child.header.id
        if repeats.hasJournaled, writer.kind != .delivery { repeats.note(id, storedIn: repeats.sinks(having: parent)) }
        if writer.record.isExactlyOnce {
            let topic = withExtendedLifetime(child) { stableHash(child.view.topic) }
            let key = writer.derivedIDs.next(of: rule, target: topic)
            repeats.note(id, as: .init(key: key, requiredEpoch: writer.record.requiredEpoch))
        }
        presence.note(republished: id, of: parent, clientID: writer.record.clientID)
        withExtendedLifetime(child) { writer.tracer.note(rule, republished: child.view, of: writer.record.messageID) }
        deferred.append(child, from: republish, isChained: isChained)
    }

    private func noteFailure(of runner: RuleRunner, _ reason: @autoclosure () -> String) {
        var known = failures[runner.rule.id] ?? Failures()
        if known.count == 0 { known.reason = reason() }
        known.count += 1
        failures[runner.rule.id] = known
    }

    /// Logs one line for each rule whose republishes have failed since its last line.
    func reportFailures(now: Int64) {
        for (id, failed) in failures where now >= failed.nextReport {
            guard failed.count > 0 else {
                failures[id] = nil
                continue
            }
            shard.logger.warning(
                "Messages were not republished.",
                metadata: ["rule.id": "\(id)", "rule.republishes": "\(failed.count)", "error": "\(failed.reason)"])
            failures[id] = Failures(nextReport: now + Self.reportInterval)
        }
    }
}

extension EvaluationError {
    /// It names no function, because its reports name the action.
    static func republish(_ reason: String) -> EvaluationError { .badArgument(function: "", reason: reason) }
}
