import Buffers
import ConfigSchema
package import JSONTree
import NodeConfig

/// The keys of `mqtt` and `flapping_detect`, as EMQX's `/configs/global_zone` has them.
package enum ZoneSettings {
    static let all: [any AnyControlOperation] = [show, change]

    private static let roots = ["mqtt", "flapping_detect"]

    /// The defaults of EMQX's features that Sluice lacks. Scripts send them along, and they ask for no change.
    private static let absentDefaults: JSONValue = [
        "mqtt": [
            "strict_mode": false, "keepalive_backoff": .number(0.75), "mqueue_priorities": "disabled",
            "clientid_override": "disabled", "shared_subscription_initial_sticky_pick": "random",
        ],
        "durable_sessions": ["enable": false, "force_persistence": false],
    ]

    /// Whether a key only tunes EMQX's internals, or a feature that cannot be enabled here. Any value is accepted.
    private static func isTuning(_ root: String, _ name: String) -> Bool {
        switch root {
        case "force_gc", "force_shutdown": true
        case "durable_sessions": absentDefaults[root]?[name] == nil
        default: root == "mqtt" && ["keepalive_check_interval", "mqueue_default_priority"].contains(name)
        }
    }

    /// The keys of a request that are accepted and have no effect.
    package static func tuningKeys(of request: JSONValue) -> [String] {
        (request.members ?? [:]).flatMap { root, section in
            (section.members ?? [:]).keys.filter { isTuning(root, $0) }.map { "\(root).\($0)" }
        }.sorted()
    }

    /// This node's active values.
    package static let show = ControlOperation<Empty, JSONValue>.query("zone.settings") { plane, _, _ in
        try values(of: plane.settings.active)
    }

    /// Sets live keys for all nodes, and keeps those that the request leaves out. It changes nothing unless all values
    /// take effect at once.
    package static let change = ControlOperation<JSONValue, JSONValue>.change(
        "zone.configure", audit: { ($0.members ?? [:]).keys.filter(roots.contains).sorted().joined(separator: " ") }
    ) { plane, caller, request in
        let active = plane.settings.active
        // The nodes' own files may differ.
        let others = try plane.gather(show, Empty(), as: caller).values
        let wanted = try ([values(of: active)] + others).flatMap { try differences(of: request, from: $0) }
            .uniqued { $0.key }
        guard !wanted.isEmpty else { return try values(of: active) }
        for (key, value) in wanted { try check(key, value, in: active) }
        let changes: [String: String?] = Dictionary(wanted.map { ($0.key, $0.value.text) }) { $1 }
        if let changed = plane.settings.preview(changes),
            let (key, _) = try differences(of: request, from: values(of: changed)).first
        {
            throw ControlError(.rejected, "an environment variable overrides \(key)\nNext: change that variable")
        }
        try SettingsOperations.changeLive(changes, plane, as: caller)
        return try values(of: plane.settings.active)
    }

    private static func values(of configuration: BrokerConfiguration) throws(ControlError) -> JSONValue {
        var values = JSONValue.object([:])
        for root in roots { values[root] = try SettingsOperations.value(configuration.report.json(root) ?? "{}") }
        return values.overlaid(by: ["mqtt": values["mqtt"]?.overlaid(by: ["strict_mode": true]) ?? .null])
    }

    /// The dotted keys for which the request has another value.
    private static func differences(of request: JSONValue, from current: JSONValue) throws(ControlError)
        -> [(key: String, value: JSONValue)]
    {
        guard let sections = request.members, sections.values.allSatisfy({ $0.members != nil }) else {
            throw ControlError(.rejected, "expected an object of objects, such as {\"mqtt\": {\"max_inflight\": 64}}")
        }
        return sections.flatMap { root, section in
            (section.members ?? [:]).filter { name, value in
                !isTuning(root, name)
                    && ![current, absentDefaults].contains { $0[root]?[name].map { isSame($0, value) } == true }
            }.map { (key: "\(root).\($0.key)", value: $0.value) }
        }.sorted { $0.key < $1.key }
    }

    /// Whether they are the same value, perhaps in other units or as text.
    private static func isSame(_ first: JSONValue, _ second: JSONValue) -> Bool {
        let (one, other) = (first.string ?? first.text, second.string ?? second.text)
        return one == other || Units.duration(one).map { $0 == Units.duration(other) } == true
            || Units.byteSize(one).map { $0 == Units.byteSize(other) } == true
    }

    private static func check(_ key: String, _ value: JSONValue, in active: BrokerConfiguration) throws(ControlError) {
        guard roots.contains(String(key.prefix { $0 != "." })), active.report.json(key) != nil
        else {
            throw ControlError(.rejected, "Sluice cannot change \(key)\nNext: leave it out; GET shows the keys")
        }
        guard BrokerConfiguration.liveKeys.contains(key) else {
            throw ControlError(
                .rejected,
                "a running node cannot change \(key)\nNext: sluice ctl conf set \(key) VALUE, and restart the nodes")
        }
        // The configuration would replace a reference, and so read the host's files.
        guard value.members == nil, value.items == nil, value != .null, !value.text.utf8.contains("${".utf8) else {
            throw ControlError(.rejected, "\(key) takes a single value, without ${")
        }
    }
}
