import Buffers
import MQTTClient
import MQTTCodec

/// One publishing client: its sequence numbers and its flow control. Confined to the run's event loop.
final class Publisher: ClientRole {
    /// A write ends with the message that reaches this many bytes.
    private static var maxBatch: Int { 1 << 16 }

    let index: Int
    let topic: String
    /// Messages that the schedule has released so far.
    var due = 0
    var isQueued = false
    var window = DeliveryWindow()
    private(set) var sent = 0
    private(set) var rejected = 0
    private(set) var connection: ClientConnection?
    private unowned let pool: PublisherPool
    private let topicBytes = OutputBuffer(capacity: 16)
    private let qos: QoS
    private var maxInflight = 0
    private var freeIdentifiers: [UInt16] = []
    /// By packet identifier; 0 for one that is free.
    private var sendTimes: [Nanoseconds] = []

    init(index: Int, topic: String, pool: PublisherPool) {
        self.index = index
        self.topic = topic
        self.pool = pool
        qos = pool.options.qos
        topicBytes.append(topic)
    }

    var inflight: Int { maxInflight - freeIdentifiers.count }

    /// Messages that flow control allows.
    var room: Int {
        guard connection?.isWritable == true else { return 0 }
        return min(qos == .atMostOnce ? .max : freeIdentifiers.count, window.room(sent: sent))
    }

    /// Unpaced publishing waits for half a window, which keeps the batches large.
    var minBatch: Int { (min(qos == .atMostOnce ? 64 : maxInflight, window.size ?? 64) + 1) / 2 }

    func start(_ connection: ClientConnection, limits: Properties) throws -> Bool {
        // [MQTT-3.2.2-11] [MQTT-3.2.2-14] [MQTT-3.2.2-15]
        if let highest = limits.maximumQoS, highest < qos.rawValue {
            throw BenchError("The broker supports only QoS \(highest). Lower --qos.")
        }
        if limits.retainAvailable == false, pool.options.retain {
            throw BenchError("The broker does not support retained messages. Omit --retain.")
        }
        if let largest = limits.maximumPacketSize, encoder(1, connection.version).size > largest {
            throw BenchError("The broker accepts packets of at most \(largest) bytes. Lower --payload-size.")
        }
        if qos != .atMostOnce {
            // [MQTT-3.3.4-7]
            maxInflight = max(1, min(pool.options.maxInflight, Int(limits.receiveMaximum ?? .max)))
            freeIdentifiers = (1...UInt16(maxInflight)).reversed()
            sendTimes = [Nanoseconds](repeating: 0, count: maxInflight + 1)
        }
        self.connection = connection
        return true
    }

    func writabilityChanged() { pool.wake(self) }

    /// Sends up to `count` messages, for which there must be ``room``, in one write.
    /// - Returns: how many were sent.
    func send(_ count: Int, now: Nanoseconds) -> Int {
        guard let connection else { return 0 }
        let (output, first) = (connection.output, sent)
        while sent - first < count, output.count < Self.maxBatch {
            let time = pool.sendTime(of: sent, publisher: index, now: now)
            let identifier = freeIdentifiers.popLast() ?? 0
            if identifier != 0 { sendTimes[Int(identifier)] = time }
            encoder(identifier, connection.version).append(to: output)
            if pool.isStamped {
                Stamp(run: pool.run, publisher: UInt32(index), sequence: sent, time: time)
                    .write(to: output.writePointer - pool.payload.count)
            }
            sent += 1
        }
        connection.flush(now: now)
        return sent - first
    }

    func receive(_ header: FrameHeader, body: Bytes, on connection: ClientConnection, now: Nanoseconds) throws -> Bool {
        // A resumed session may have subscriptions of its own.
        guard header.type == .puback || header.type == .pubrec || header.type == .pubcomp else { return false }
        let ack = try AckView.parse(body: body, type: header.type, version: connection.version)
        let slot = Int(ack.packetIdentifier)
        guard slot < sendTimes.count, sendTimes[slot] != 0 else {
            throw BenchError("The broker acknowledged a message that is not in flight.")
        }
        if header.type == .pubrec, !ack.reasonCode.isError {
            AckEncoder.append(
                .pubrel, packetIdentifier: ack.packetIdentifier, reason: .success, version: connection.version,
                to: connection.output)
            return false
        }
        if ack.reasonCode.isError {
            rejected += 1
            window.writeOff(upTo: sent, now: now)
        }
        pool.completed(ack.reasonCode, latency: now - sendTimes[slot])
        sendTimes[slot] = 0
        freeIdentifiers.append(ack.packetIdentifier)
        pool.wake(self)
        return false
    }

    @inline(__always)
    private func encoder(_ identifier: UInt16, _ version: ProtocolVersion) -> PublishEncoder {
        PublishEncoder(
            topic: topicBytes.bytes, payload: pool.payload.bytes, qos: qos, isDuplicate: false,
            isRetained: pool.options.retain, packetIdentifier: identifier, version: version,
            forwardedProperties: Bytes(start: nil, count: 0), messageExpiryInterval: nil, subscriptionIdentifier: 0,
            otherSubscriptionIdentifiers: nil)
    }
}

/// Keeps an unpaced publisher from outrunning the run's own subscribers, which would only measure the broker's drops.
struct DeliveryWindow {
    /// Deliveries that each message should cause.
    var fanOut = 0
    /// Undelivered messages allowed; nil for no limit.
    var size: Int?
    private(set) var lastProgress = Nanoseconds(0)
    private var settled = 0
    private var deliveries = 0

    func room(sent: Int) -> Int { size.map { max(0, $0 - max(0, sent - settled)) } ?? .max }

    mutating func delivered(_ sequence: Int, now: Nanoseconds) {
        deliveries += 1
        // With one receiver the highest number tells, so that a lost message does not shrink the window.
        settled = max(settled, fanOut > 1 ? deliveries / fanOut : sequence + 1)
        lastProgress = now
    }

    mutating func writeOff(upTo sent: Int, now: Nanoseconds) {
        (settled, deliveries, lastProgress) = (sent, sent * fanOut, now)
    }
}
