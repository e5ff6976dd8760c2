import Archive
import Buffers
import Dispatcher

/// The steps of the stage `received`: who sent a message, and whether it was delayed or refused. It does no I/O.
enum ArrivalSteps {
    private typealias Step = MessageTrace.Step

    /// - Parameter rules: the record of its rules, which has its origin.
    static func steps(_ rows: [ArchivedMessage], rules: ArchivedRecord?) -> [MessageTrace.Step] {
        // Two archives may have the same event.
        let arrivals = rows.filter(\.isArrival).uniqued { ["\($0.timestamp)", $0.node] }
        guard let first = arrivals.first else {
            return rows.first(where: \.isDroppedUnpublished).map { [received($0, isDelayed: $0.isDroppedWhileDelayed)] }
                ?? []
        }
        let published = arrivals.map { Self.published($0, rules: rules) }
        guard rules?.has(.delayed) == true else { return published }
        var delayed = received(first, isDelayed: true)
        delayed.until = first.timestamp
        return [delayed] + published
    }

    /// Nil unless the node has the message among its delayed ones.
    static func waiting(_ presence: MessagePresence) -> (topic: String, step: MessageTrace.Step)? {
        guard let delayed = presence.delayed else { return nil }
        let expires = delayed.expiresAt ?? .max <= delayed.dueAt
        let step = Step(
            stage: .received, time: delayed.receivedAt, node: presence.node, subject: delayed.client,
            outcome: "delayed",
            detail: expires ? "it is waiting, but expires first and will be dropped" : "it is waiting to be published",
            until: delayed.dueAt, cause: expires ? "expires_first" : "waiting")
        return (delayed.topic, step)
    }

    private static func published(_ row: ArchivedMessage, rules: ArchivedRecord?) -> Step {
        var step = Step(
            stage: .received, time: row.timestamp, node: row.node,
            subject: row.event == "message.publish" ? row.clientid : row.event, outcome: "published", detail: flags(row)
        )
        if let parent = rules?.parent, !parent.isEmpty {
            step.detail += ", republished from \(parent)"
            step.message = parent
        } else if rules?.has(.will) == true {
            step.detail += ", the client's will"
            step.cause = "will"
        }
        return step
    }

    private static func received(_ row: ArchivedMessage, isDelayed: Bool) -> Step {
        Step(
            stage: .received, time: row.receivedAt, node: row.node, subject: row.clientid,
            outcome: isDelayed ? "delayed" : "refused", detail: flags(row))
    }

    private static func flags(_ row: ArchivedMessage) -> String {
        "qos \(row.qos)" + (row.retain ? ", retained" : "")
    }
}

extension ArchivedRecord {
    fileprivate func has(_ origin: TraceResult) -> Bool {
        steps.contains { $0.rule.isEmpty && $0.result == origin.rawValue }
    }
}

extension ArchivedMessage {
    /// Whether it records that the message was dropped before any rule or subscriber saw it.
    var isDroppedUnpublished: Bool {
        isDroppedWhileDelayed
            || event == "message.dropped"
                && [
                    "receive_maximum_exceeded", "topic_refused", "delayed_full", "validation_failed",
                    "transformation_failed",
                ].contains(reason)
    }

    fileprivate var isDroppedWhileDelayed: Bool {
        event == "message.dropped" && ["expired", "banned", "not_authorized", "deleted"].contains(reason)
    }

    /// The time in its message's id, which a delay does not change.
    var receivedAt: Int64 {
        var filter = ArchiveFilter()
        filter.id = id
        return filter.publishedAt ?? timestamp
    }
}
