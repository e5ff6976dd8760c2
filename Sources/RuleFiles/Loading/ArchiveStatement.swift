import RuleEngine

/// The SQL of a managed archive: its triggers, and the events that tell what became of clients and messages.
enum ArchiveStatement {
    private static let recorded: [EventName] = [
        .clientConnected, .clientDisconnected, .clientConnack, .sessionSubscribed, .sessionUnsubscribed,
        .clientCheckAuthzComplete,
        .messageDropped, .deliveryDropped,
    ]

    /// - Parameter deliveries: the filters whose deliveries and acknowledgements are recorded.
    static func sql(triggers: [String], recordsEvents: Bool, deliveries: [String]) -> String {
        let filters = triggers.filter { !$0.hasPrefix("$events/") }
        let events = (recordsEvents ? recorded : []) + (deliveries.isEmpty ? [] : [.messageDelivered, .messageAcked])
        var conditions: [String] = []
        if recordsEvents {
            conditions += [
                "(event != 'client.connack' OR reason_code != 'success')",
                "(event != 'client.check_authz_complete' OR result = 'deny')",
            ]
            if !filters.isEmpty { conditions.append(only([.messageDropped, .deliveryDropped], of: filters)) }
        }
        if !deliveries.isEmpty { conditions.append(only([.messageDelivered, .messageAcked], of: deliveries)) }
        let from = (triggers + events.map { $0.topics[0] }.filter { !triggers.contains($0) }).map { "\"\($0)\"" }
            .joined(separator: ", ")
        guard !conditions.isEmpty else { return "SELECT * FROM \(from) WHERE is_not_null(event)" }
        return "SELECT * FROM \(from) WHERE event = 'message.publish' OR (\(conditions.joined(separator: " AND ")))"
    }

    private static func only(_ events: [EventName], of filters: [String]) -> String {
        // A level that SQL text cannot hold matches any level.
        let patterns = filters.map { filter in
            filter.split(separator: "/", omittingEmptySubsequences: false).map {
                $0.utf8.contains { "'\\".utf8.contains($0) } ? "+" : $0
            }.joined(separator: "/")
        }
        return
            "((\(events.map { "event != '\($0.rawValue)'" }.joined(separator: " AND "))) OR \(patterns.map { "topic =~ '\($0)'" }.joined(separator: " OR ")))"
    }
}
