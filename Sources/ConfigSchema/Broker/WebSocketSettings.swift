package struct WebSocketSettings: Sendable {
    package var path: String
    package var failsWithoutSubprotocol: Bool
    package var subprotocols: [String]
    package var maximumFrameSize: Limit<ByteSize>
    /// Between two frames of the client.
    package var idleTimeout: Limit<Duration>
    package var allowsMissingOrigin: Bool
    /// Empty: every origin.
    package var origins: [String]
    /// Lower case; what a trusted proxy says about the client.
    package var addressHeader: String
    package var portHeader: String

    init(_ keys: KeySection) {
        path = keys.declare(
            "mqtt_path", FieldType.string.limited("a path that begins with /") { $0.hasPrefix("/") }, default: "/mqtt",
            doc: "Of the upgrade request.")
        failsWithoutSubprotocol = keys.declare(
            "fail_if_no_subprotocol", .bool, default: true,
            doc: "Whether `Sec-WebSocket-Protocol` is a must. [MQTT-6.0.0-3]")
        subprotocols = keys.declare(
            "supported_subprotocols",
            FieldType<[String]>.scalar("names parted by commas", show: { "\"\($0.joined(separator: ", "))\"" }) {
                text, _ in
                text.split(separator: ",").map { String($0.drop { $0 == " " }.prefix { $0 != " " }) }
            }, default: ["mqtt", "mqtt-v3", "mqtt-v3.1.1", "mqtt-v5"], doc: "The first that the client names is taken.")
        maximumFrameSize = keys.declare(
            "max_frame_size", .byteSizeOrInfinity(), default: .infinity, doc: "Besides mqtt.max_packet_size.")
        let checkOrigin = Field("check_origin_enable", .bool, default: false, doc: "Whether `Origin` is checked.")
        let checksOrigin = keys.declare(checkOrigin)
        allowsMissingOrigin =
            keys.declare(
                "allow_origin_absence", .bool, default: true,
                doc: "Whether a request without `Origin` passes the check.") || !checksOrigin
        let origins = Field("check_origins", .list(.string), default: [], doc: "Allowed origins.")
        let allowed = keys.declare(origins)
        self.origins = checksOrigin ? allowed : []
        idleTimeout = keys.declare(
            "idle_timeout", .durationOrInfinity, default: .at(.seconds(7200)),
            doc: "A client that sends no frame for so long is closed.")
        keys.accept(
            UnsupportedField("mqtt_piggyback", accepts: "multiple"), UnsupportedField("compress", accepts: "false"))
        addressHeader = keys.declare(
            "proxy_address_header", .nonEmptyString, default: "x-forwarded-for",
            doc: "The header in which a proxy of `proxy_trusted_addresses` names the client."
        ).lowercased()
        portHeader = keys.declare(
            "proxy_port_header", .nonEmptyString, default: "x-forwarded-port", doc: "And the client's port."
        ).lowercased()
        keys.accept(UnsupportedField("validate_utf8", accepts: "true"), UnsupportedField("deflate_opts"))
        keys.check { values, context in
            if values[checkOrigin], values[origins].isEmpty {
                context.report(
                    values.problem(.missingKey, "check_origin_enable needs \"check_origins\"", at: checkOrigin))
            }
        }
    }
}
