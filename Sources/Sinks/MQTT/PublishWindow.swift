import Buffers
import MQTTClient
import MQTTCodec

/// The messages that a connection's actions have in flight: their packet identifiers, and their limits. Confined to the MQTT
/// clients' thread. [ADR-0048]
///
/// In a persistent session, the broker remembers a QoS 2 identifier until its PUBREL, and takes another message with it for a
/// duplicate. Neither a restarted node nor the next leader knows which are open. So QoS 2 uses only the first identifiers there,
/// in ascending order, and a resumed session releases them all before its first message: Mosquitto counts
/// open flows against messages of any QoS.
final class PublishWindow {
    private struct Flight {
        /// Nil if nobody waits for it. The session owns it, and has it disowned before it lets go.
        var publisher: Unmanaged<MQTTPublisher>?
        let row: Int
        let isExactlyOnce: Bool
    }

    /// Higher packet identifiers are left to subscriptions.
    static let maxIdentifier = 60_000
    /// Before MQTT 5, a broker cannot announce its window. Mosquitto acknowledges and drops what exceeds 20 open QoS 2 flows.
    private static let maxFlows = 20

    private(set) var limits = (maxQoS: UInt8(2), maxPacketSize: Int.max, allowsRetain: true)
    /// The messages that were sent on this connection.
    private(set) var published = 0
    /// QoS 0 messages were sent since the last ping. Its answer confirms them.
    private(set) var needsPing = false
    /// It sends a message alone, so that a close by the broker can be attributed.
    var reservedBy: MQTTPublisher?
    /// They see each message.
    var returnPaths: [ReturnPath] = []

    private var size = 0
    private var limitsFlows = false
    private var isPersistent = false
    /// By packet identifier.
    private var flights: [Flight?] = Array(repeating: nil, count: maxFlows + 1)
    private var free: [UInt16] = []
    private var count = 0
    /// The QoS 2 messages among ``count``.
    private var flows = 0
    private var lastFlow = 0
    private var mayHaveOpenFlows = false
    /// An earlier connection has left some, and they count towards Mosquitto's limit for all messages.
    private var hasOpenFlows = false
    private var releases = 0
    /// The connections that have ended at a release, before the broker has ever answered QoS 2.
    private var failedReleases = 0
    private var hasAnsweredFlow = false

    var isReleasing: Bool { releases > 0 }
    /// Whether it waits for QoS 2 answers of a broker that has never given one.
    var lacksQoS2: Bool { flows > 0 && !hasAnsweredFlow }

    func begin(_ plan: MQTTSessionPlan, version: ProtocolVersion, limits: Properties, isResumed: Bool) {
        self.limits = (limits.maximumQoS ?? 2, Int(limits.maximumPacketSize ?? .max), limits.retainAvailable != false)
        // [MQTT-3.3.4-7]
        size = min(plan.connector.maxInflight, Int(limits.receiveMaximum ?? .max), Self.maxIdentifier - Self.maxFlows)
        limitsFlows = version != .v5
        isPersistent = plan.isPersistent
        mayHaveOpenFlows = isResumed && self.limits.maxQoS == 2
        hasOpenFlows = hasOpenFlows && mayHaveOpenFlows
    }

    /// The connection has ended.
    func end() {
        hasOpenFlows = hasOpenFlows || flows > 0 && hasAnsweredFlow
        if isReleasing, !hasAnsweredFlow { failedReleases += 1 }
        flights = Array(repeating: nil, count: Self.maxFlows + 1)
        free = []
        count = 0
        flows = 0
        releases = 0
        published = 0
        needsPing = false
    }

    /// Whether the broker has answered all that was sent.
    func isQuiet(_ connection: ClientConnection) -> Bool { count == 0 && hasAnsweredPings(connection) }

    /// Whether the broker has read all QoS 0 messages.
    func hasAnsweredPings(_ connection: ClientConnection) -> Bool { !needsPing && connection.unansweredPings == 0 }

    func disown(_ publisher: MQTTPublisher) {
        if reservedBy === publisher { reservedBy = nil }
        for index in flights.indices where flights[index]?.publisher?.takeUnretainedValue() === publisher {
            flights[index]?.publisher = nil
        }
    }

    // MARK: Sending

    /// Half a window at a time keeps the writes few, since brokers send each acknowledgement by itself.
    var isHalfEmpty: Bool { releases == 0 && count <= size(withFlows: flows > 0) / 2 }

    func hasRoom(for qos: QoS) -> Bool {
        guard qos == .exactlyOnce else { return count < size(withFlows: flows > 0) }
        return count < size(withFlows: true) && (!isPersistent || flows == 0 || lastFlow < Self.maxFlows)
    }

    private func size(withFlows: Bool) -> Int { withFlows && limitsFlows ? min(size, Self.maxFlows) : size }

    /// - Returns: the message's packet identifier; 0 at QoS 0.
    func add(_ row: Int, of publisher: MQTTPublisher, qos: QoS) -> UInt16 {
        published += 1
        guard qos != .atMostOnce else {
            needsPing = true
            return 0
        }
        let identifier: Int
        if qos == .exactlyOnce, isPersistent {
            lastFlow = flows == 0 ? 1 : lastFlow + 1
            identifier = lastFlow
        } else if let reused = free.popLast() {
            identifier = Int(reused)
        } else {
            identifier = flights.count
            flights.append(nil)
        }
        occupy(identifier, Flight(publisher: .passUnretained(publisher), row: row, isExactlyOnce: qos == .exactlyOnce))
        return UInt16(identifier)
    }

    private func occupy(_ identifier: Int, _ flight: Flight) {
        assert(flights[identifier] == nil, "A packet identifier has one message.")
        flights[identifier] = flight
        count += 1
        if flight.isExactlyOnce { flows += 1 }
    }

    func pingIfNeeded(_ connection: ClientConnection) {
        if exchange(&needsPing, with: false) { connection.ping(now: connection.now) }
    }

    /// A broker without QoS 2 may close the connection at a PUBREL, so it gets one only if it has to.
    /// - Parameters:
    ///   - isLikely: an earlier node may have used QoS 2. That is no longer assumed after two releases without an answer.
    ///   - usesQoS2: whether the next messages do.
    func releaseOpenFlows(on connection: ClientConnection, isLikely: Bool, if usesQoS2: () -> Bool) {
        guard mayHaveOpenFlows, hasOpenFlows || isLikely && (hasAnsweredFlow || failedReleases < 2) || usesQoS2() else {
            return
        }
        mayHaveOpenFlows = false
        releases = Self.maxFlows
        for identifier in 1...Self.maxFlows {
            occupy(identifier, Flight(publisher: nil, row: 0, isExactlyOnce: true))
            connection.acknowledge(.pubrel, UInt16(identifier))
        }
        connection.flush(now: connection.now)
    }

    // MARK: Acknowledgements

    func receive(_ type: PacketType, body: Bytes, on connection: ClientConnection) throws(ClientError) {
        let identifier = body.count < 2 ? 0 : Int(body.loadUnaligned(as: UInt16.self).bigEndian)
        guard identifier < flights.count, let flight = flights[identifier] else {
            throw .violation("A message that is not in flight was acknowledged.")
        }
        // Not by `AckView`, since Mosquitto also uses reason codes that the standard does not list for it.
        let reason = ReasonCode(rawValue: body.count > 2 ? body[2] : 0)
        if flight.isExactlyOnce { hasAnsweredFlow = true }
        if type == .pubrec, !reason.isError { return connection.acknowledge(.pubrel, UInt16(identifier)) }
        flights[identifier] = nil
        count -= 1
        if flight.isExactlyOnce { flows -= 1 }
        if identifier > Self.maxFlows {
            free.append(UInt16(identifier))
        } else if releases > 0 {
            releases -= 1
            hasOpenFlows = releases > 0 && hasOpenFlows
        }
        flight.publisher?._withUnsafeGuaranteedRef { publisher in
            guard reason.isError, type != .pubcomp else { return publisher.acknowledged(flight.row) }
            publisher.refused(flight.row, reason, text: Self.reasonString(body, type), self)
        }
    }

    private static func reasonString(_ body: Bytes, _ type: PacketType) -> String? {
        guard let ack = try? AckView.parse(body: body, type: type, version: .v5) else { return nil }
        return try? Properties.decode(ack.properties, set: .acknowledgement, from: .server).reasonString
    }
}
