// One entry an event. [EMQX rule-sql: events and columns]
extension EventDeclaration {
    /// All events, in the order of the reference page.
    package static let all: [EventDeclaration] = messages + clients + access + sessions + alarms + [bridge]

    private static let bridge = EventDeclaration(
        .bridgeMessage, [],
        "A source has received a message from another broker. `event` is the source's name in FROM.",
        [
            identity, EventColumn("server", .text, "The other broker's host and port."),
            EventColumn("topic", .text, "The topic on the other broker."),
            EventColumn("payload", .text, "The payload, as received."),
            EventColumn("qos", .integer, "The QoS at which it was received."),
            EventColumn("dup", .boolean, "Whether the other broker may have sent it before."),
            EventColumn("retain", .boolean, "Whether it is a retained message."),
            EventColumn("pub_props", .object, "The PUBLISH's properties by their MQTT names."),
            EventColumn("message_received_at", .integer, "When the source received it (ms)."),
        ])

    // MARK: Messages

    private static let identity = EventColumn("id", .text, "The message's id: 32 hexadecimal digits.")
    private static let attributes = EventColumn("client_attrs", .object, "The client's attributes.")

    private static let content = [
        EventColumn("payload", .text, "The payload, as received."),
        EventColumn("topic", .text, "The topic."),
        EventColumn("flags", .object, "`retain` and `dup`; `sys` for the broker's own messages on `$SYS/…`."),
        EventColumn(
            "pub_props", .object,
            "The PUBLISH's properties by their MQTT names; `User-Property` is always present."),
        EventColumn("publish_received_at", .integer, "When the broker received the message (ms)."),
    ]

    private static let published =
        [
            identity, EventColumn("clientid", .text, "The publisher's client id."),
            EventColumn("username", .text, optional: true, "The publisher's user name."),
            EventColumn("peerhost", .text, optional: true, "The publisher's address."),
            EventColumn("peername", .text, optional: true, "The publisher's address and port."),
            EventColumn("qos", .integer, "The QoS at which it was published."),
        ] + content

    private static let delivered = delivery(isConnected: true)

    private static func delivery(isConnected: Bool) -> [EventColumn] {
        let address = isConnected ? "The receiver's address" : "The receiver's last address"
        return [
            identity, EventColumn("from_clientid", .text, optional: true, "The publisher's client id."),
            EventColumn("from_username", .text, optional: true, "The publisher's user name."),
            EventColumn("clientid", .text, "The receiver's client id."),
            EventColumn("username", .text, optional: true, "The receiver's user name."),
            EventColumn("peerhost", .text, optional: !isConnected, "\(address)."),
            EventColumn("peername", .text, optional: !isConnected, "\(address) and port."),
            EventColumn("qos", .integer, "The QoS of the delivery."),
        ] + content
    }

    private static let messages = [
        EventDeclaration(
            .messagePublish, [], "A message was published: by a client, as a will, or by a rule.",
            published + [attributes]),
        EventDeclaration(
            .messageDelivered, ["$events/message_delivered", "$events/message/delivered"],
            "A message was sent to a subscriber; once for each subscriber, and again for each retransmission.",
            delivered),
        EventDeclaration(
            .messageAcked, ["$events/message_acked", "$events/message/acked"],
            "A subscriber acknowledged a message: by PUBACK (QoS 1) or PUBREC (QoS 2).",
            delivered + [EventColumn("puback_props", .object, "The acknowledgement's properties.")]),
        EventDeclaration(
            .messageQueued, ["$events/message_queued", "$events/message/queued"],
            "A message is queued for a persistent session whose client is offline; once for each such subscriber.",
            delivery(isConnected: false)),
        EventDeclaration(
            .messageDropped, ["$events/message_dropped", "$events/message/dropped"],
            "A message had no subscribers or was refused, or its copy for another node was dropped.",
            words: [
                (
                    "reason",
                    [
                        "no_subscribers", "receive_maximum_exceeded", "topic_refused", "delayed_full", "expired",
                        "banned", "deleted", "node_down", "validation_failed", "transformation_failed",
                        "not_authorized",
                    ]
                )
            ],
            published + [EventColumn("reason", .word, "Why.")]),
        EventDeclaration(
            .deliveryDropped,
            ["$events/delivery_dropped", "$events/message/delivery_dropped", "$events/delivery/dropped"],
            "A message did not reach one of its subscribers.",
            words: [
                (
                    "reason",
                    [
                        "queue_full", "no_local", "expired", "qos0_msg", "too_large", "session_expired",
                        "session_ended", "session_replaced", "clean_start", "kicked", "banned", "node_stopped",
                        "refused",
                    ]
                )
            ],
            delivered + [
                EventColumn("reason", .word, "Why."),
                EventColumn(
                    "puback_code", .integer, optional: true,
                    "With the reason `refused`, the failure code in the subscriber's PUBACK or PUBREC; absent otherwise."
                ),
            ]),
        EventDeclaration(
            .schemaValidationFailed, ["$events/schema_validation_failed", "$events/schema_validation/failed"],
            "A message's payload was invalid; once for each declaration or validation that it has failed.",
            words: [("kind", ["declaration", "validation"]), ("action", ["pass", "reject", "disconnect"])],
            published + [
                EventColumn("validation", .text, "The name of the declaration or validation."),
                EventColumn("kind", .word, "Which of the two it is."),
                EventColumn("action", .word, "What was done with the message."),
                EventColumn("path", .text, "The failing member, such as `items[2].sku`; empty for the whole payload."),
                EventColumn("reason", .text, "What is wrong, in a sentence."),
                EventColumn("offset", .integer, optional: true, "Where a malformed payload is damaged, in bytes."),
            ]),
        EventDeclaration(
            .messageTransformationFailed,
            ["$events/message_transformation_failed", "$events/message_transformation/failed"],
            "A transformation failed. The columns have the message as it was published.",
            words: [("action", ["pass", "reject", "disconnect"])],
            published + [
                EventColumn("transformation", .text, "The name of the transformation."),
                EventColumn(
                    "action", .word, "What was done with the message: `pass` for `ignore`, `reject` for `drop`."),
                EventColumn("reason", .text, "What went wrong, in a sentence."),
            ]),
    ]

    // MARK: Clients

    private static let client = [
        EventColumn("clientid", .text, "The client id."),
        EventColumn("username", .text, optional: true, "The client's user name."),
        EventColumn("peername", .text, "The client's address and port."),
    ]

    private static let connection =
        client + [
            EventColumn("sockname", .text, "The broker's address and port."),
            EventColumn("proto_name", .text, "`MQTT`, or `MQIsdp` with 3.1."),
            EventColumn("proto_ver", .integer, "3, 4 (MQTT 3.1.1) or 5."),
        ]

    private static let agreed = [
        EventColumn("keepalive", .integer, "The keep alive, in seconds."),
        EventColumn("clean_start", .boolean, "Clean Start; Clean Session before 5.0."),
        EventColumn("expiry_interval", .integer, "The session's expiry interval, in seconds."),
        EventColumn("conn_props", .object, "The CONNECT's properties."),
    ]

    private static let reasonDetail = EventColumn(
        "reason_detail", .text, optional: true,
        "What the client did wrong, such as a packet's size and the limit; absent otherwise.")
    private static let connectedAt = EventColumn("connected_at", .integer, "When the client connected (ms).")

    private static let clients = [
        EventDeclaration(
            .clientConnected, ["$events/client_connected", "$events/client/connected"], "A client has connected.",
            connection + agreed + [
                EventColumn("mountpoint", .text, optional: true, "The client's topic prefix."),
                EventColumn("receive_maximum", .integer, "How many messages may be in flight to the client."),
                EventColumn("is_bridge", .boolean, "Whether the client is an MQTT 3 bridge, such as Mosquitto's."),
                connectedAt,
                attributes,
            ]),
        EventDeclaration(
            .clientDisconnected, ["$events/client_disconnected", "$events/client/disconnected"],
            "A client's connection has ended.",
            words: [
                (
                    "reason",
                    [
                        "normal", "disconnect_with_will_message", "kicked", "discarded", "takenover",
                        "keepalive_timeout", "tcp_closed", "server_shutdown", "use_another_server",
                        "server_unavailable",
                        "node_down", "send_timeout",
                        "frame_too_large", "malformed_packet", "protocol_error", "topic_name_invalid",
                        "topic_alias_invalid", "receive_maximum_exceeded", "not_authorized", "validation_failed",
                        "transformation_failed",
                        "authorization_unavailable", "quota_exceeded", "messages_missed",
                    ]
                )
            ],
            connection + [
                EventColumn("reason", .word, "Why it ended; `frame_too_large` if the client sent an oversized packet."),
                EventColumn("disconn_props", .object, "The DISCONNECT's properties."),
                EventColumn("disconnected_at", .integer, "When the connection ended (ms)."), connectedAt, attributes,
                reasonDetail,
            ]),
        EventDeclaration(
            .clientConnack, ["$events/client_connack", "$events/client/connack"],
            "The broker answered a CONNECT, successfully or not.",
            words: [("reason_code", ["success", "client_identifier_not_valid", "bad_authentication_method"])],
            connection + agreed + [
                EventColumn("reason_code", .word, "The name of MQTT 5's reason code, also for older clients."),
                EventColumn("connected_at", .integer, "When the CONNECT arrived (ms)."), reasonDetail,
            ]),
        EventDeclaration(
            .clientPing, ["$events/client/ping"],
            "A client sent a PINGREQ; a client that publishes constantly may never send one.",
            connection + agreed),
    ]

    // MARK: Authentication and authorization

    private static let access = [
        EventDeclaration(
            .clientCheckAuthnComplete, ["$events/client_check_authn_complete", "$events/auth/check_authn_complete"],
            "A client's authentication completed, successfully or not.",
            client + [
                EventColumn("reason_code", .text, "`success`, or the reason for the failure."),
                EventColumn("is_anonymous", .boolean, "Whether the client connected without authentication."),
                EventColumn("is_superuser", .boolean, "Whether the client is a superuser."), attributes,
            ]),
        EventDeclaration(
            .clientCheckAuthzComplete, ["$events/client_check_authz_complete", "$events/auth/check_authz_complete"],
            "An authorization check completed; there is one for each PUBLISH and for each topic filter of a "
                + "SUBSCRIBE.",
            words: [("action", ["publish", "subscribe"]), ("result", ["allow", "deny"])],
            client + [
                EventColumn("peerhost", .text, "The client's address."),
                EventColumn("topic", .text, "The topic, or the topic filter without `$share/…`."),
                EventColumn("action", .word, "The requested action."),
                EventColumn("authz_source", .word, "The source that decided; `default` if no source matched."),
                EventColumn("result", .word, "The decision."), attributes,
            ]),
    ]

    // MARK: Sessions

    private static let subscription =
        client + [
            EventColumn("peerhost", .text, "The client's address."),
            EventColumn("topic", .text, "The topic filter, with `$share/…` if it is shared."),
            EventColumn("qos", .integer, "The QoS that was granted."), attributes,
        ]

    private static let sessions = [
        EventDeclaration(
            .sessionSubscribed, ["$events/session_subscribed", "$events/session/subscribed"],
            "A client subscribed to a topic filter.",
            subscription + [EventColumn("sub_props", .object, "The SUBSCRIBE's properties.")]),
        EventDeclaration(
            .sessionUnsubscribed, ["$events/session_unsubscribed", "$events/session/unsubscribed"],
            "A client unsubscribed from a topic filter.",
            subscription + [EventColumn("unsub_props", .object, "The UNSUBSCRIBE's properties.")]),
    ]

    // MARK: Alarms

    private static let alarm = [
        EventColumn("name", .text, "The alarm's name."),
        EventColumn("details", .object, "The alarm's details."),
        EventColumn("message", .text, "A human-readable description."),
        EventColumn("activated_at", .integer, "When it was activated (ms)."),
    ]

    private static let alarms = [
        EventDeclaration(.alarmActivated, ["$events/sys/alarm_activated"], "An alarm was activated.", alarm),
        EventDeclaration(
            .alarmDeactivated, ["$events/sys/alarm_deactivated"], "An alarm was deactivated.",
            alarm + [EventColumn("deactivated_at", .integer, "When it was deactivated (ms).")]),
    ]
}
