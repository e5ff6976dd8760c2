import Buffers
import MQTTCodec
import RowQueue
import Topics

/// Sees the messages of a source's topics in both directions, through all connections of one plan. Confined to the MQTT
/// clients' thread. [ADR-0048]
final class ReturnPath {
    /// The position in the plan.
    let source: Int
    /// Nil unless the source ``MQTTSessionPlan/Source/sharesRetained``.
    var mirror: RetainedMirror?
    /// Nil with MQTT 5, which has No Local.
    var own: OwnMessages?
    let sourceID: String
    private let filter: [UInt8]
    private let version: ProtocolVersion

    /// Nil if the source needs none.
    init?(source: Int, of plan: MQTTSessionPlan, version: ProtocolVersion) {
        let member = plan.sources[source]
        self.version = version
        let isShared = member.definition.topics != member.definition.filter
        let mayGetEchoes =
            version != .v5 && (member.definition.asksForNoLocal || member.definition.isNoLocal && !isShared)
        guard member.isRunning, member.sharesRetained || mayGetEchoes else { return nil }
        self.source = source
        sourceID = member.definition.id
        own = version == .v5 ? nil : OwnMessages()
        filter = Array(member.definition.topics.utf8)
        mirror = member.sharesRetained ? RetainedMirror() : nil
    }

    /// - Returns: whether the source's rules are to get the message.
    func admit(_ message: InboundReader.Message, identifier: UInt16) -> Bool {
        let (view, now) = (message.view, MonotonicClock.milliseconds)
        if view.isRetained, mirror?.isCopy(view, now: now) == true { return false }
        let isEcho = own?.remove(
            topic: view.topic, payload: view.payload, identifier: identifier, isDuplicate: message.flags & 8 != 0,
            now: now
        ) {
            // A late retained message would replace a newer one.
            view.isRetained ? nil : message.packet
        }
        guard isEcho != true else { return false }
        if view.isRetained { mirror?.noteReceived(topic: view.topic, payload: view.payload) }
        return true
    }

    func notePublished(_ row: RowFrame) {
        guard own != nil, matches(row) else { return }
        own?.add(topic: row.target, payload: row.body, now: MonotonicClock.milliseconds)
    }

    /// - Parameter runtime: has the clock of the row's timestamp.
    func noteConfirmed(_ row: RowFrame, _ runtime: any Runtime) {
        guard MQTTRecord.flags(row.headers) & MQTTRecord.retainFlag != 0, matches(row) else { return }
        // A pause between the two readings must not make the row seem newer than a message that it has crossed.
        let now = MonotonicClock.milliseconds
        let age = max(0, runtime.read().wall - row.eventMilliseconds)
        mirror?.noteConfirmed(topic: row.target, payload: row.body, madeAt: now - age, now: now) { [version] in
            let record = MQTTRecord(row.headers)
            let properties = OutputBuffer(capacity: 16)
            PublishView.forwardableProperties(of: record.properties, to: properties)
            let packet = PublishEncoder(
                topic: row.target, payload: row.body, qos: record.qos == .atMostOnce ? .atMostOnce : .atLeastOnce,
                isDuplicate: false, isRetained: true, packetIdentifier: 1, version: version,
                forwardedProperties: properties.bytes,
                messageExpiryInterval: record.expiryInterval.map { UInt32(clamping: Int64($0) - age / 1000) },
                subscriptionIdentifier: 0, otherSubscriptionIdentifiers: nil)
            return withExtendedLifetime(properties) { OutputBuffer.encode { packet.append(to: $0) } }
        }
    }

    private func matches(_ row: RowFrame) -> Bool {
        filter.withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: row.target) }
    }
}
