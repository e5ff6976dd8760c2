import RuleEngine

/// The SQL of a managed archive: its triggers, and the events that tell what became of clients and messages.
enum ArchiveStatement {
    private static let clientEvents: [EventName] = [
        .clientConnected, .clientDisconnected, .clientConnack, .sessionSubscribed, .sessionUnsubscribed,
        .clientCheckAuthzComplete,
    ]
    private static let onlyRefusals: [EventName: String] = [
        .clientConnack: "reason_code != 'success'", .clientCheckAuthzComplete: "result = 'deny'",
    ]

    /// - Parameter deliveries: the filters whose deliveries and acknowledgements are recorded.
    static func sql(triggers: [String], recordsEvents: Bool, deliveries: [String]) -> String {
        let filters = triggers.filter { !$0.hasPrefix("$events/") }
        // What a trigger names is recorded in full.
        let named = Set(triggers.compactMap(EventName.named))
        let drops = [EventName.messageDropped, .deliveryDropped].filter {
            recordsEvents && !filters.isEmpty && !named.contains($0)
        }
        let outcomes = [EventName.messageDelivered, .messageAcked].filter { !deliveries.isEmpty && !named.contains($0) }
        let events = (recordsEvents ? clientEvents.filter { !named.contains($0) } : []) + drops + outcomes
        var conditions = events.compactMap { event in
            onlyRefusals[event].map { "(event != '\(event.rawValue)' OR \($0))" }
        }
        if !drops.isEmpty { conditions.append(only(drops, of: filters, includesRefused: true)) }
        if !outcomes.isEmpty { conditions.append(only(outcomes, of: deliveries)) }
        let from = (triggers + events.map { $0.topics[0] }).map { "\"\($0)\"" }.joined(separator: ", ")
        guard !conditions.isEmpty else { return "SELECT * FROM \(from) WHERE is_not_null(event)" }
        return "SELECT * FROM \(from) WHERE event = 'message.publish' OR (\(conditions.joined(separator: " AND ")))"
    }

    /// - Parameter includesRefused: a message with an invalid delay is dropped with `$delayed/…` still in its topic.
    /// To which of an event's rows a result of ``sql(triggers:recordsEvents:deliveries:)`` is limited. It reads the text,
    /// because references in the filters are replaced only after the statement is made.
    static func limits(of event: EventName, in sql: String) -> (topics: [String]?, onlyRefusals: Bool) {
        guard let mention = sql.firstRange(of: "event != '\(event.rawValue)'") else { return (nil, false) }
        let list = /(?: AND event != '[^']*')*\)((?: OR topic =~ '[^']*')+)/
        guard let match = sql[mention.upperBound...].prefixMatch(of: list) else { return (nil, true) }
        let parts = match.1.split(separator: "'", omittingEmptySubsequences: false)
        return (stride(from: 1, to: parts.count, by: 2).map { String(parts[$0]) }, false)
    }

    private static func only(_ events: [EventName], of filters: [String], includesRefused: Bool = false) -> String {
        // A level that SQL text cannot hold matches any level.
        let patterns = filters.map { filter in
            filter.split(separator: "/", omittingEmptySubsequences: false).map {
                $0.utf8.contains { "'\\".utf8.contains($0) } ? "+" : $0
            }.joined(separator: "/")
        }
        func matches(_ prefix: String) -> String {
            patterns.map { "topic =~ '\(prefix)\($0)'" }.joined(separator: " OR ")
        }
        let others = events.map { "event != '\($0.rawValue)'" }.joined(separator: " AND ")
        let refused = includesRefused ? " OR (reason = 'topic_refused' AND (\(matches("$delayed/+/"))))" : ""
        return "((\(others)) OR \(matches(""))\(refused))"
    }
}
