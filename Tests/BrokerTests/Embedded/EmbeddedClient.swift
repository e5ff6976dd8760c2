import Broker
import Buffers
import Listeners
import Logging
import MQTTCodec
import NodeConfig

/// A transport whose peer is the test.
final class MemoryTransport: Transport {
    let written = OutputBuffer()
    /// Whether it accepts no bytes, like a full socket.
    var isFull = false
    /// Whether bytes wait in the socket. The test delivers them later.
    var hasUnread = false
    /// Runs once, in the middle of the tick that next pauses the client.
    var onPause: (() -> Void)?
    private(set) var isReading = true
    private(set) var isClosed = false

    override func write(_ out: OutputBuffer) -> Bool {
        guard !isClosed else { return false }
        guard !isFull else { return true }
        written.append(out.bytes)
        out.removeAll()
        return true
    }

    override func pauseReading() {
        isReading = false
        onPause.take()?()
    }

    override func hasUnreadInput() -> Bool { hasUnread }
    override func resumeReading() { isReading = true }
    override func close() { isClosed = true }
}

/// A client of an ``EmbeddedBroker``. It acknowledges nothing by itself.
final class EmbeddedClient {
    let transport = MemoryTransport()
    private let broker: EmbeddedBroker
    private let shard: Int
    private let connection: any TransportDelegate
    private var version = ProtocolVersion.v5
    private var lastIdentifier: UInt16 = 0

    init(_ broker: EmbeddedBroker, shard: Int = 0, listener configure: (inout ListenerOptions) -> Void = { _ in }) {
        var options = ListenerOptions(kind: .tcp, name: "test", host: "127.0.0.1", port: 0)
        configure(&options)
        self.broker = broker
        self.shard = shard
        connection = broker.accept(transport, listener: ListenerContext(options, logger: quietLogger), on: shard)
    }

    /// Sends packets in one read, and runs the broker until it is idle.
    func send(_ packets: Packet...) { send(packets) }

    func send(_ packets: [Packet]) {
        sendInOneTick(packets)
        broker.run()
    }

    /// Runs only one tick of the client's shard.
    /// - Parameter meanwhile: runs before that tick ends, as another shard's thread could.
    func sendInOneTick(_ packets: [Packet], meanwhile: () -> Void = {}) {
        let bytes = OutputBuffer()
        for packet in packets { packet.encode(to: bytes, version: version) }
        broker.tick(shard) {
            connection.receive(bytes.bytes)
            meanwhile()
        }
    }

    /// Takes the packets that the broker has written since the last call.
    func received() throws -> [Packet] {
        var packets: [Packet] = []
        let input = transport.written
        while let header = try FrameHeader.read(input.bytes) {
            let size = header.headerLength + header.remainingLength
            let body = Bytes(rebasing: input.bytes[header.headerLength..<size])
            packets.append(try Packet.decode(header: header, body: body, version: version, from: .server))
            input.consume(size)
        }
        return packets
    }

    func messages() throws -> [PublishPacket] { try received().compactMap(\.asPublish) }
    func payloads() throws -> [String] { try messages().map(\.text) }
    func disconnectReason() throws -> ReasonCode? {
        if case .disconnect(let packet) = try received().last { packet.reason } else { nil }
    }

    /// Sends CONNECT; with an expiry interval, without Clean Start.
    func sendConnect(
        _ clientID: String, version: ProtocolVersion = .v5, expiry: UInt32 = 0,
        _ configure: (inout ConnectPacket) -> Void = { _ in }
    ) {
        self.version = version
        var packet = ConnectPacket(version: version, clientID: clientID, cleanStart: expiry == 0, keepAlive: 0)
        if expiry > 0 { packet.properties.sessionExpiryInterval = expiry }
        configure(&packet)
        send(.connect(packet))
    }

    /// - Returns: Session Present, and the messages that followed the CONNACK.
    @discardableResult
    func connect(
        _ clientID: String, version: ProtocolVersion = .v5, expiry: UInt32 = 0,
        _ configure: (inout ConnectPacket) -> Void = { _ in }
    ) throws -> (isPresent: Bool, messages: [PublishPacket]) {
        sendConnect(clientID, version: version, expiry: expiry, configure)
        return try connack()
    }

    func connack() throws -> (isPresent: Bool, messages: [PublishPacket]) {
        let packets = try received()
        guard case .connack(let connack) = packets.first, connack.reason == .success else {
            throw TestFailure("expected a successful CONNACK, got \(packets)")
        }
        return (connack.sessionPresent, packets.compactMap(\.asPublish))
    }

    func subscribe(_ filter: String, qos: QoS = .atMostOnce) throws {
        let entry = SubscribePacket.Entry(filter: filter, options: SubscriptionOptions(qos: qos))
        send(.subscribe(SubscribePacket(packetIdentifier: 1, subscriptions: [entry])))
        guard case .suback = try received().first else { throw TestFailure("expected a SUBACK") }
    }

    func publish(_ topic: String, _ payloads: String..., qos: QoS = .atMostOnce) { publish(topic, payloads, qos: qos) }

    func publish(_ topic: String, _ payloads: [String], qos: QoS = .atMostOnce) {
        send(
            payloads.map { payload in
                lastIdentifier += 1
                return .publish(
                    PublishPacket(
                        topic: topic, payload: Array(payload.utf8), qos: qos,
                        packetIdentifier: qos == .atMostOnce ? 0 : lastIdentifier))
            })
    }

    func acknowledge(_ message: PublishPacket) { send(.puback(AckPacket(packetIdentifier: message.packetIdentifier))) }

    /// Closes without DISCONNECT.
    func drop() {
        broker.tick(shard) { connection.peerEnded("tcp_closed") }
        broker.run()
    }

    func becomeWritable() {
        transport.isFull = false
        broker.tick(shard) { connection.transportWritable() }
        broker.run()
    }
}

private let quietLogger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

extension EmbeddedBroker {
    static func make(shards: Int = 1, seed: UInt64 = 1, _ configure: (inout MQTTZone) -> Void = { _ in }) throws
        -> EmbeddedBroker
    {
        var options = NodeOptions(version: "test", shards: shards)
        configure(&options.mqtt)
        return try EmbeddedBroker(options, seed: seed, logger: quietLogger)
    }

    /// A connected client, subscribed at QoS 1 if a filter is given.
    func client(_ clientID: String, shard: Int = 0, expiry: UInt32 = 0, filter: String? = nil) throws -> EmbeddedClient
    {
        let client = EmbeddedClient(self, shard: shard)
        try client.connect(clientID, expiry: expiry)
        if let filter { try client.subscribe(filter, qos: .atLeastOnce) }
        return client
    }
}

extension Packet {
    fileprivate var asPublish: PublishPacket? { if case .publish(let packet) = self { packet } else { nil } }
}

extension PublishPacket {
    var text: String { String(decoding: payload, as: UTF8.self) }
}
