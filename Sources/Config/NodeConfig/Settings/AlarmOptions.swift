import ConfigSchema

/// What happens when an alarm is activated or deactivated, and how long it is remembered.
package struct AlarmOptions: Sendable {
    private enum Action: String, Sendable, CaseIterable { case log, publish }

    package var logs: Bool
    /// On `$SYS/brokers/<node>/alarms/…`.
    package var publishes: Bool
    /// Deactivated alarms in the history.
    package var historyLimit: Int
    /// Microseconds.
    package var historyPeriod: Int64

    /// The defaults.
    package init() { self.init(KeySection()) }

    init(_ keys: KeySection) {
        let actions: [Action] = keys.declare(
            "actions", .list(FieldType<Action>.choice), default: [.log, .publish],
            doc: "Actions when an alarm is raised or cleared: `log`, and `publish` on `$SYS/brokers/<node>/alarms/…`.")
        logs = actions.contains(.log)
        publishes = actions.contains(.publish)
        historyLimit = keys.declare(
            "size_limit", .int(0...100_000), default: 1000, doc: "How many cleared alarms are kept.")
        historyPeriod =
            keys.declare(
                "validity_period", .duration, default: .seconds(24 * 3600),
                doc: "How long cleared alarms are kept."
            ).inMilliseconds * 1000
    }
}
