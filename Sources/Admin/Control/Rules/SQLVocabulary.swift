import Buffers
package import JSONTree
import RuleEngine
import RuleTools
import Sinks

/// The events and functions of rule SQL, for editors.
package enum SQLVocabulary {
    package struct Event: ControlMessage {
        package var event: String
        /// What FROM calls it; nil for a publish.
        @Nullable package var topic: String?
        package var title: String
        package var columns: [String]
        /// A context for a trial, without `event_type`.
        package var example: [String: JSONValue]
    }

    package struct Function: ControlMessage {
        package var name: String
        package var signature: String
        package var doc: String
    }

    package static var events: [Event] {
        EventName.allCases.map {
            Event(
                event: $0.rawValue, topic: topic($0), title: title($0), columns: $0.columns,
                example: EventExample.columns(of: $0, nowNanoseconds: WallClock.microseconds * 1000))
        }
    }

    package static var functions: [Function] {
        FunctionTable.all.map { Function(name: $0.name, signature: FunctionReference.signature($0), doc: $0.doc) }
    }

    private static func topic(_ event: EventName) -> String? {
        guard let source = SourceRegistry.all.first(where: { $0.event == event }) else { return event.topics.first }
        return "\(RuleTopic.sourcePrefix)\(source.typeName):*"
    }

    private static func title(_ event: EventName) -> String {
        switch event {
        case .messagePublish: "Message published"
        case .messageDelivered: "Message delivered"
        case .messageAcked: "Message acknowledged"
        case .messageQueued: "Message queued"
        case .messageDropped: "Message dropped"
        case .deliveryDropped: "Delivery dropped"
        case .schemaValidationFailed: "Schema validation failed"
        case .messageTransformationFailed: "Transformation failed"
        case .clientConnected: "Client connected"
        case .clientDisconnected: "Client disconnected"
        case .clientConnack: "Connection acknowledged"
        case .clientPing: "Client pinged"
        case .clientCheckAuthnComplete: "Authentication checked"
        case .clientCheckAuthzComplete: "Authorization checked"
        case .sessionSubscribed: "Subscribed"
        case .sessionUnsubscribed: "Unsubscribed"
        case .alarmActivated: "Alarm activated"
        case .alarmDeactivated: "Alarm deactivated"
        case .bridgeMessage: "Message from an MQTT source"
        }
    }
}
