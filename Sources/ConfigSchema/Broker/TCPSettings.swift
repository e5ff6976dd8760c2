package struct TCPSettings: Sendable {
    package struct KeepAlive: Sendable, Equatable {
        package var idleSeconds: Int
        package var intervalSeconds: Int
        package var probes: Int
    }

    package var backlog: Int
    package var noDelay: Bool
    package var keepAlive: KeepAlive?
    /// Bytes a connection may hold unsent before reading from its publishers stops.
    package var highWatermark: ByteSize
    /// How long a client may take nothing while bytes wait for it.
    package var sendTimeout: Limit<Duration>
    /// Nil: the system's.
    package var receiveBuffer: ByteSize?
    package var sendBuffer: ByteSize?

    init(_ keys: KeySection) {
        backlog = keys.declare("backlog", .int(1...65535), default: 1024, doc: "Connections waiting to be accepted.")
        noDelay = keys.declare("nodelay", .bool, default: true, doc: "TCP_NODELAY.")
        highWatermark = keys.declare(
            "high_watermark", .byteSize(.kilobytes(4)...(.gigabytes(1))), default: .megabytes(1),
            doc: "Unsent bytes of a connection above which it counts as slow.")
        receiveBuffer = keys.declare("recbuf", .byteSize, doc: "SO_RCVBUF.")
        sendBuffer = keys.declare("sndbuf", .byteSize, doc: "SO_SNDBUF.")
        keepAlive = keys.declare(
            "keepalive",
            FieldType<KeepAlive?>.scalar(
                "none or \"idle,interval,probes\" in seconds",
                show: { $0.map { "\($0.idleSeconds),\($0.intervalSeconds),\($0.probes)" } ?? "none" }
            ) { text, _ in
                if text == "none" { return .some(nil) }
                let parts = text.split(separator: ",").compactMap { Int($0.filter { $0 != " " }) }
                guard parts.count == 3, parts.allSatisfy({ (1...32767).contains($0) }) else { return nil }
                return TCPSettings.KeepAlive(idleSeconds: parts[0], intervalSeconds: parts[1], probes: parts[2])
            }, default: TCPSettings.KeepAlive(idleSeconds: 300, intervalSeconds: 30, probes: 4),
            doc: "The system's own probes: they find clients without an MQTT keep alive that are gone without a word.")
        sendTimeout = keys.declare(
            "send_timeout", .durationOrInfinity, default: .at(.seconds(15)),
            doc: "A client that takes nothing for so long, while bytes wait for it, is closed.")
        keys.accept(
            UnsupportedField("send_timeout_close", accepts: "true"), UnsupportedField("nolinger", accepts: "false"),
            UnsupportedField("reuseaddr", accepts: "true"),
            Field(
                "active_n", .int, default: 100, noEffect: "reading is bounded by bytes",
                doc: "Read for EMQX's files."),
            Field(
                "buffer", .byteSize, default: .kilobytes(4), noEffect: "buffers belong to the shard",
                doc: "Read for EMQX's files."))
    }
}
