/// The events that a rule can listen to. What each is and has stands in its ``EventDeclaration``.
/// [EMQX rule-sql: events and columns]
package enum EventName: String, Sendable, CaseIterable {
    case messagePublish = "message.publish"
    case messageDelivered = "message.delivered"
    case messageAcked = "message.acked"
    case messageQueued = "message.queued"
    case messageDropped = "message.dropped"
    case deliveryDropped = "delivery.dropped"
    case schemaValidationFailed = "schema.validation_failed"
    case messageTransformationFailed = "message.transformation_failed"
    case clientConnected = "client.connected"
    case clientDisconnected = "client.disconnected"
    case clientConnack = "client.connack"
    case clientPing = "client.ping"
    case clientCheckAuthnComplete = "client.check_authn_complete"
    case clientCheckAuthzComplete = "client.check_authz_complete"
    case sessionSubscribed = "session.subscribed"
    case sessionUnsubscribed = "session.unsubscribed"
    case alarmActivated = "alarm.activated"
    case alarmDeactivated = "alarm.deactivated"
    /// FROM names a source instead; see ``RuleTopic/source(_:)``.
    case bridgeMessage = "bridge.message"
}

extension EventName {
    package var declaration: EventDeclaration { EventDeclaration.of(self) }

    /// What FROM writes for this event, the usual spelling first; none for a publish and a source's message.
    package var topics: [String] { declaration.topics }

    /// The names of the event's columns, those that every event has at the front.
    package var columns: [String] { declaration.columnNames }

    package static func named(topic: String) -> EventName? {
        topic.hasPrefix(RuleTopic.sourcePrefix) ? .bridgeMessage : byTopic[topic]
    }

    static let byTopic: [String: EventName] = {
        var table: [String: EventName] = [:]
        for event in allCases {
            for topic in event.topics { table[topic] = event }
        }
        return table
    }()

    /// The events with a spelling that the filter takes.
    static func matching(filter: String) -> [EventName] {
        allCases.filter { $0.topics.contains { RuleTopic.matches(filter: filter, topic: $0) } }
    }
}
