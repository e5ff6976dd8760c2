import Topics

/// The rows of one event that an archive records, or that a search asks for.
package struct RecordedEvent: Sendable, Hashable, Codable {
    package static let publish = "message.publish"
    /// The ``condition`` of the events that an archive records only for a refusal.
    package static let refusals = "refusals"

    /// As in a row's `event`.
    package let event: String
    /// Topic filters; nil for any topic, or none.
    package let topics: [String]?
    /// What selects only some of these rows, such as `WHERE` or `sample`.
    package let condition: String?

    package init(_ event: String, topics: [String]? = nil, condition: String? = nil) {
        self.event = event
        self.topics = topics
        self.condition = condition
    }

    var isFromSource: Bool { event.hasPrefix("$") }
    var isAboutMessages: Bool { isFromSource || event.hasPrefix("message.") || event.hasPrefix("delivery.") }

    /// Its rows with that event and topic, where nil is any; nil if there are none.
    func limited(toEvent event: String?, topic: String?) -> RecordedEvent? {
        guard event ?? self.event == self.event else { return nil }
        guard let topic else { return self }
        let common = topics?.compactMap { FilterRelation.intersection($0, topic) } ?? [topic]
        return common.isEmpty ? nil : RecordedEvent(self.event, topics: common, condition: condition)
    }

    /// Whether `recorded` has all its rows.
    func isCovered(by recorded: [RecordedEvent]) -> Bool {
        let sufficient = recorded.filter {
            $0.event == event && ($0.condition == nil || $0.condition == Self.refusals && condition == Self.refusals)
        }
        guard !sufficient.contains(where: { $0.topics == nil }) else { return true }
        let filters = sufficient.flatMap { $0.topics ?? [] }
        return (topics ?? ["#"]).allSatisfy { FilterRelation.cover(filters, $0) }
    }
}
