import Buffers
import JSONTree
import MQTTCodec

/// The steps of the stage `subscriber`: the recorded deliveries and drops, where the message is at present, and what is
/// unknown. It does no I/O.
struct SubscriberSteps {
    typealias Step = MessageTrace.Step

    /// What the archives recorded about the message's topic when it arrived.
    struct Recording {
        var hasDeliveries = false
        var hasDrops = false
        /// A rule has `consume`, so a message without subscribers is not dropped.
        var isConsumed = false
    }

    var rows: TraceSearch.Rows
    /// The sessions that have it queued or in flight.
    let holders: [Step]
    let presences: [MessagePresence]
    let downNodes: [String]
    let recording: Recording
    /// Whether an action has taken a row of the message.
    let isForwarded: Bool
    /// Whether a stateful rule has taken it.
    let isInState: Bool
    /// Milliseconds since 1970.
    let now: Int64

    var steps: [Step] {
        guard let published = rows.arrival, published.event == "message.publish" else { return recorded + holders }
        let known = recorded + holders.map { expiring($0, published) }
        let missed = rows.isComplete ? missed(published, known: known) : []
        let unknown = known.isEmpty && missed.isEmpty ? unknown(published) : []
        return known + missed + unknown + (published.retain ? [retention(published)] : [])
    }

    // MARK: Recorded

    private var recorded: [Step] {
        // Two archives may have the same event. Whether the message is still queued is among the holders' steps.
        rows.messages.filter { !$0.isArrival && $0.event != "message.queued" }.map(step)
            .uniqued { ["\($0.time ?? 0)", $0.node, $0.subject, $0.outcome] }
    }

    private func step(_ row: ArchivedMessage) -> Step {
        func step(_ subject: String, _ outcome: String, _ detail: String) -> Step {
            Step(
                stage: .subscriber, time: row.timestamp, node: row.node, subject: subject, outcome: outcome,
                detail: detail)
        }
        if let code = row.refusal {
            let hex = String(code.rawValue, radix: 16, uppercase: true)
            return step(row.clientid, "refused", "0x\(hex) (\(code.eventName))")
        }
        return switch row.event {
        case "message.delivered": step(row.clientid, "delivered", "qos \(row.qos)")
        case "message.acked": step(row.clientid, "acknowledged", "")
        case "message.dropped" where row.reason == "no_subscribers" && isForwarded:
            step("", "none", "no subscribers, but the rules forwarded it")
        case "message.dropped" where row.reason == "no_subscribers" && isInState:
            step("", "none", "no subscribers, but a rule's state took it")
        case "message.dropped": step("", "dropped", row.reason)
        default: step(row.clientid, "dropped", row.reason)
        }
    }

    // MARK: At present

    /// A queue drops an expired message only when its turn comes. One that is in flight does not expire.
    private func expiring(_ holder: Step, _ published: ArchivedMessage) -> Step {
        guard holder.outcome == "queued", let expiresAt = published.expiresAt, expiresAt <= now else { return holder }
        return Step(
            stage: .subscriber, time: expiresAt, node: holder.node, subject: holder.subject, outcome: "expired",
            detail: "it is still in the queue, and will not be sent", cause: "in_queue")
    }

    private func retention(_ published: ArchivedMessage) -> Step {
        var step = Step(stage: .subscriber, node: published.node, subject: "", outcome: "not retained")
        if let presence = presences.first(where: { $0.retained == published.id }) {
            step.node = presence.node
            step.outcome = "retained"
            step.detail = "new subscriptions get it"
            step.cause = "retained"
        } else if published.payload.isEmpty, !published.isRedacted {
            step.detail = "its payload is empty, so it deleted the topic's retained message"
            step.cause = "empty"
        } else if let other = presences.compactMap(\.retained).max(), other > published.id {
            // An id begins with its time.
            step.detail = "the topic's retained message is \(other)"
            step.message = other
            step.cause = "replaced"
        } else if let expiresAt = published.expiresAt, expiresAt <= now {
            step.time = expiresAt
            step.detail = "it has expired"
            step.cause = "expired"
        } else {
            step.detail = "it was deleted or replaced, or exceeded a limit of the retainer"
            step.cause = "removed"
        }
        return step
    }

    // MARK: Unknown

    /// The persistent sessions that should have a step, and have none.
    private func missed(_ published: ArchivedMessage, known: [Step]) -> [Step] {
        let accounted = Set(known.map(\.subject))
        // Then a session that subscribes at present has subscribed later.
        guard !rows.messages.contains(where: { $0.reason == "no_subscribers" }) else { return [] }
        let restart = restart(since: published)
        return presences.flatMap { presence in
            presence.sessions.filter { !accounted.contains($0.client) }.compactMap { session in
                let isInMemory = min(published.qos, session.qos) == 0
                // Its client has been offline ever since, so it was not sent.
                let isUnsent = session.leftAt ?? .max < published.timestamp
                let cause: Cause? =
                    if isInMemory, let restart, isUnsent || recording.hasDeliveries {
                        restart
                    } else {
                        isUnsent ? .unsent : nil
                    }
                return cause?.step(node: presence.node, subject: session.client)
            }
        }
    }

    /// Why a message has no step at all. That deliveries are not recorded is a note of the trace.
    private func unknown(_ published: ArchivedMessage) -> [Step] {
        var causes: [Cause] = !recording.hasDrops ? [.noDrops] : recording.isConsumed ? [.consumed] : []
        if let restart = restart(since: published), recording.hasDeliveries || published.qos == 0 {
            causes.append(restart)
        }
        if causes.isEmpty, recording.hasDeliveries { causes = [.noOutcome] }
        return causes.map { $0.step(node: published.node, subject: "") }
    }

    private func restart(since published: ArchivedMessage) -> Cause? {
        let nodes = presences.filter { $0.startedAt > published.timestamp }.map(\.node) + downNodes
        return nodes.isEmpty ? nil : .restart(nodes.sorted())
    }

    /// Why an outcome is not recorded.
    private enum Cause {
        case restart([String])
        case unsent, noDrops, consumed, noOutcome

        func step(node: String, subject: String) -> Step {
            let (code, detail) = words
            return Step(
                stage: .subscriber, node: node, subject: subject, outcome: "not recorded", detail: detail, cause: code)
        }

        private var words: (code: String, detail: String) {
            switch self {
            case .restart(let nodes):
                (
                    "restart",
                    "it may have been lost, since a crash loses the queues in memory; stopped or started since: "
                        + nodes.joined(separator: ", ")
                )
            case .unsent: ("unsent", "the client has been offline since, but it is not queued, and no drop is recorded")
            case .noDrops: ("no_drops", "no archive records the drops of its topic; see `events`")
            case .consumed: ("consumed", "a rule with `consume` takes its topic, so it may have had no subscribers")
            case .noOutcome:
                (
                    "no_outcome",
                    "no delivery or drop is recorded; a subscription or a link may have ended while it was in transit, "
                        + "or the archive did not record these events then"
                )
            }
        }
    }
}

extension ArchivedMessage {
    /// When a published message expires, in milliseconds since 1970; nil if it does not.
    fileprivate var expiresAt: Int64? {
        let seconds = JSONValue(Array(detail.utf8))?["pub_props"]?["Message-Expiry-Interval"]?.integer
        return seconds.map { min(receivedAt, timestamp, .max / 2) + Int64(UInt32(clamping: $0)) * 1000 }
    }
}
