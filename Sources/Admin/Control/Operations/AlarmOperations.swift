import Broker
import ConfigSchema
package import JSONTree
package import Problems

/// The members of EMQX's `GET /alarms`, `activated`, and those from `kind` on.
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
    /// This and `severity` are text, so that a node can pass on the alarm of a later version.
    package var kind: String
    package var subject: String?
    package var severity: String
    package var cause: String
    package var remedy: String

    package var id: AlarmID { AlarmID(name: name) }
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
        return alarms.map { alarm in
            let id = alarm.id
            return AlarmRecord(
                node: plane.node.name, name: alarm.name, message: alarm.message, activated: alarm.isActive,
                activateAt: time(alarm.activatedAt), deactivateAt: alarm.deactivatedAt.map(time),
                duration: Int(alarm.duration(now: now)), details: alarm.details.mapValues(json), kind: id.kind.name,
                subject: id.subject, severity: id.kind.severity.rawValue, cause: alarm.problem.cause,
                remedy: alarm.problem.next ?? id.kind.remedy)
        }
    }

    package static let deactivate = ControlOperation<Target, Done>.change("alarms.deactivate", audit: \.id) {
        plane, _, alarm in
        let id = AlarmID(name: alarm.id)
        guard plane.node.alarms.deactivate(id) else {
            throw ControlError(
                .notFound, "no alarm \"\(alarm.id)\" is active; sluice ctl alarms activated lists the active alarms")
        }
        if id == Alarms.rules.drift.id { try plane.rules.acceptRemovals() }
        return Done()
    }

    package static let clearHistory = ControlOperation<Empty, Done>.change("alarms.clear") { plane, _, _ in
        plane.node.alarms.clearHistory()
        return Done()
    }

    private static func json(_ detail: Problem.Detail) -> JSONValue {
        switch detail {
        case .text(let text): .string(text)
        case .integer(let number): .integer(number)
        case .list(let texts): .array(texts.map(JSONValue.string))
        }
    }
}
