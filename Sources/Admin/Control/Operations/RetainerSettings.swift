package import JSONTree

/// The keys of `retainer`, as EMQX's `/mqtt/retainer` has them.
package enum RetainerSettings {
    static let all: [any AnyControlOperation] = [show, change]

    /// The keys that a running node can change. They name no file, so they need no access to the host.
    private static let liveKeys = ["msg_expiry_interval", "max_payload_size"]
    /// They tune EMQX's store.
    private static let ignoredKeys = ["flow_control", "msg_clear_interval", "delivery_rate", "deliver_rate"]

    package static let show = ControlOperation<Empty, JSONValue>.query("retainer.settings") { plane, caller, _ in
        let keys = try SettingsOperations.show.body(plane, caller, .init(key: "retainer")).value
        var shown: JSONValue = [
            "stop_publish_clear_msg": false,
            "backend": [
                "type": "built_in_database", "storage_type": "disc",
                "max_retained_messages": .integer(keys["max_retained_messages"]?.integer ?? 0),
            ],
        ]
        for name in ["enable"] + liveKeys { shown[name] = keys[name] }
        return shown
    }

    /// Sets the live keys for all nodes. The others must have the values that ``show`` gives.
    package static let change = ControlOperation<JSONValue, JSONValue>.change("retainer.configure") {
        plane, caller, keys in
        guard let members = keys.members else { throw ControlError(.rejected, "the settings must be a JSON object") }
        let current = try show.body(plane, caller, Empty())
        var changes: [String: String?] = [:]
        for (name, value) in members where value != current[name] && !ignoredKeys.contains(name) {
            if name == "backend" {
                let limit = value["max_retained_messages"]
                // 0 is EMQX's default, which scripts send along.
                guard let limit, limit != 0, limit != current[name]?["max_retained_messages"] else { continue }
            }
            guard liveKeys.contains(name), !value.text.contains("${"), value.members == nil else {
                throw ControlError(
                    .rejected,
                    "the API can change only \(liveKeys.joined(separator: " and ")), not \(name)\nNext: set it in the node's configuration"
                )
            }
            changes["retainer.\(name)"] = value.text
        }
        if !changes.isEmpty { _ = try SettingsOperations.change(changes, plane) }
        return try show.body(plane, caller, Empty())
    }
}
