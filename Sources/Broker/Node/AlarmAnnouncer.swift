import Buffers
import MQTTCodec
import RuleEngine

/// Passes an alarm's change to the rules and to `$SYS`, in a tick of the given shard.
struct AlarmAnnouncer {
    let alarm: Alarm
    let shard: Shard

    func announce(publishes: Bool) {
        raiseEvent()
        if publishes { publish() }
    }

    /// [EMQX rule-sql: alarm.activated, alarm.deactivated]
    private func raiseEvent() {
        shard.rules.events.run(alarm.isActive ? .alarmActivated : .alarmDeactivated, clientID: "") {
            var columns: [(name: String, value: StoredValue)] = [
                ("name", .string(Array(alarm.name.utf8))), ("details", storedDetails),
                ("message", .string(Array(alarm.message.utf8))),
                ("activated_at", .integer(Int(alarm.activatedAt / 1000))),
            ]
            if let end = alarm.deactivatedAt { columns.append(("deactivated_at", .integer(Int(end / 1000)))) }
            return columns
        }
    }

    /// On `$SYS/brokers/<node>/alarms/activate` or `…/deactivate`, as JSON. [EMQX: $SYS]
    private func publish() {
        let payload = OutputBuffer()
        do throws(EvaluationError) {
            let arena = shard.rules.context.arena
            arena.reset()
            try JSON.append(json.value(in: arena), to: payload)
        } catch {
            return shard.context.logger.error(
                "An alarm is too large to be published.", metadata: ["alarm.name": "\(alarm.name)"])
        }
        var properties = Properties()
        properties.contentType = "application/json"
        let encoded = OutputBuffer()
        properties.appendForwarded(to: encoded)
        let topic = "$SYS/brokers/\(shard.context.nodeName)/alarms/\(alarm.isActive ? "activate" : "deactivate")"
        shard.pipeline.publish(
            shard.context.makeMessage(topic: topic, payload: payload.bytes, properties: encoded.bytes))
    }

    /// With EMQX's names and units: microseconds, and `infinity` for an end that has not come.
    private var json: StoredValue {
        StoredValue(members: [
            "name": .string(Array(alarm.name.utf8)), "details": storedDetails,
            "message": .string(Array(alarm.message.utf8)),
            "activate_at": .integer(Int(alarm.activatedAt)),
            "deactivate_at": alarm.deactivatedAt.map { .integer(Int($0)) } ?? .string(Array("infinity".utf8)),
            "activated": .boolean(alarm.isActive),
        ])
    }

    private var storedDetails: StoredValue {
        StoredValue(
            members: alarm.details.mapValues { detail in
                switch detail {
                case .text(let text): .string(Array(text.utf8))
                case .integer(let number): .integer(number)
                case .list(let texts): .array(texts.map { .string(Array($0.utf8)) })
                }
            })
    }
}
