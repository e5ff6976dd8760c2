import Broker
import ConfigSchema
package import JSONTree

/// The members of EMQX's `GET /alarms`, and `activated`.
package struct AlarmRecord: ControlMessage {
    package var node: String
    package var name: String
    package var message: String
    package var activated: Bool
    package var activateAt: String
    package var deactivateAt: String?
    /// Milliseconds.
    package var duration: Int
    package var details: [String: JSONValue]
}

package enum AlarmOperations {
    package struct Query: ControlMessage {
        /// Nil for both the active and the ended alarms.
        package var activated: Bool?

        package init(activated: Bool? = nil) {
            self.activated = activated
        }
    }

    static let all: [any AnyControlOperation] = [list, deactivate, clearHistory]

    package static let list = ControlOperation<Query, [AlarmRecord]>.query("alarms.list") { plane, _, query in
        let (table, now) = (plane.node.alarms, AlarmTable.microseconds())
        let alarms = (query.activated != false ? table.activated : []) + (query.activated != true ? table.history : [])
        func time(_ microseconds: Int64) -> String { Timestamp.rfc3339(milliseconds: microseconds / 1000) }
        return alarms.map {
            AlarmRecord(
                node: plane.node.name, name: $0.name, message: $0.message, activated: $0.isActive,
                activateAt: time($0.activatedAt),
                deactivateAt: $0.deactivatedAt.map(time), duration: Int($0.duration(now: now)),
                details: $0.details.mapValues(json))
        }
    }

    package static let deactivate = ControlOperation<Target, Done>.change("alarms.deactivate", audit: \.id) {
        plane, _, alarm in
        guard plane.node.alarms.deactivate(alarm.id) else {
            throw ControlError(
                .notFound, "no alarm \"\(alarm.id)\" is active; sluice ctl alarms activated lists the active alarms")
        }
        if alarm.id == RuleDeployment.driftAlarm { try plane.rules.acceptRemovals() }
        return Done()
    }

    package static let clearHistory = ControlOperation<Empty, Done>.change("alarms.clear") { plane, _, _ in
        plane.node.alarms.clearHistory()
        return Done()
    }

    private static func json(_ detail: Alarm.Detail) -> JSONValue {
        switch detail {
        case .text(let text): .string(text)
        case .integer(let number): .integer(number)
        case .list(let texts): .array(texts.map(JSONValue.string))
        }
    }
}
