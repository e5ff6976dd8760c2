import ConfigSchema

/// How often the node publishes on `$SYS`, in milliseconds; 0 for never.
package struct SysTopicSettings: Sendable {
    package var messageInterval: Int64
    package var heartbeatInterval: Int64

    init(_ keys: KeySection) {
        messageInterval = keys.declare(
            "sys_msg_interval", .durationOr("disabled"), default: .at(.seconds(60)),
            doc: "Interval for publishing the `$SYS` topics."
        ).milliseconds(or: 0)
        heartbeatInterval = keys.declare(
            "sys_heartbeat_interval", .durationOr("disabled"), default: .at(.seconds(30)),
            doc: "Interval for publishing uptime and datetime."
        ).milliseconds(or: 0)
    }
}

/// Which client events are published on `$SYS/brokers/<node>/clients/…`.
package struct SystemEventOptions: Sendable {
    package var connected: Bool
    package var disconnected: Bool
    package var subscribed: Bool
    package var unsubscribed: Bool

    init(_ keys: KeySection) {
        connected = keys.declare("client_connected", .bool, default: true, doc: "`…/connected`.")
        disconnected = keys.declare("client_disconnected", .bool, default: true, doc: "`…/disconnected`.")
        subscribed = keys.declare("client_subscribed", .bool, default: false, doc: "`…/subscribed`.")
        unsubscribed = keys.declare("client_unsubscribed", .bool, default: false, doc: "`…/unsubscribed`.")
    }
}
