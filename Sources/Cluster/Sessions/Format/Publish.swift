package import Buffers

/// Queues a message for the persistent sessions that subscribe to its topic, or for one member of a shared group. It
/// carries the settings that decide this, since the machine reads none of its own.
package struct Publish {
    /// How a shared group's member is chosen among those that are online, or among all if none is.
    package enum Choice: UInt8, Sendable {
        /// By ``Publish/turn``.
        case byTurn
        /// The same, but members on the publishing node come first.
        case local
        /// The one that has been connected longest.
        case sticky
    }

    /// Opaque, apart from the two ranges.
    package var body: Bytes
    package var topic: Range<Int>
    /// The publisher's client identifier, for No Local; empty if no client published the message.
    package var client: Range<Int>
    package var qos: UInt8
    package var isRetained = false
    package var upgradesQoS = false
    /// A rule listens to `message.queued`; see ``SessionState/firstUnreported``.
    package var reportsQueued = false
    /// It affects only what the publishing node is told, so cores of version 0.5 may ignore it.
    package var copies = Copies.unknown
    package var maxMessages = UInt32.max
    package var maxBytes = UInt64.max
    /// For a QoS 2 message of a persistent session, its epoch: a node that has lost the session publishes nothing, since
    /// the client sends the message again elsewhere. Otherwise 0.
    package var epoch: UInt64 = 0
    /// `group/filter`; empty for the subscriptions outside groups.
    package var group = Bytes(start: nil, count: 0)
    package var choice = Choice.byTurn
    package var turn: UInt32 = 0
    /// Unless 0, only sessions that were imported with this origin get the message.
    package var origin: UInt64 = 0

    package init(body: Bytes, topic: Range<Int>, client: Range<Int>, qos: UInt8) {
        (self.body, self.topic, self.client, self.qos) = (body, topic, client, qos)
    }

    /// The QoS for a subscription's.
    func grantedQoS(_ subscribed: UInt8) -> UInt8 { upgradesQoS ? max(qos, subscribed) : min(qos, subscribed) }

    private enum Flag {
        static let retained: UInt8 = 4
        static let upgrades: UInt8 = 8
        static let extras: UInt8 = 16
        static let reportsQueued: UInt8 = 32
        static let copiesShift: UInt8 = 6
    }

    init(_ input: inout StoredReader) {
        let body = input.counted()
        func range() -> Range<Int> {
            let start = Int(input.integer(UInt32.self))
            return (start..<start + Int(input.integer(UInt16.self))).clamped(to: 0..<body.count)
        }
        self.init(body: body, topic: range(), client: range(), qos: 0)
        let flags = input.byte()
        (qos, isRetained, upgradesQoS) = (flags & 3, flags & Flag.retained != 0, flags & Flag.upgrades != 0)
        reportsQueued = flags & Flag.reportsQueued != 0
        copies = Copies(rawValue: flags >> Flag.copiesShift) ?? .unknown
        (maxMessages, maxBytes) = (input.integer(), input.integer())
        guard flags & Flag.extras != 0 else { return }
        (epoch, origin, turn) = (input.integer(), input.integer(), input.integer())
        choice = Choice(rawValue: input.byte()) ?? .byTurn
        group = input.counted()
    }

    func append(to buffer: OutputBuffer) {
        func append(_ range: Range<Int>) {
            buffer.append(littleEndian: UInt32(range.lowerBound))
            buffer.append(littleEndian: UInt16(clamping: range.count))
        }
        buffer.append(counted: body)
        append(topic)
        append(client)
        let hasExtras = epoch != 0 || origin != 0 || !group.isEmpty
        var flags = qos & 3 | copies.rawValue << Flag.copiesShift
        if isRetained { flags |= Flag.retained }
        if upgradesQoS { flags |= Flag.upgrades }
        if reportsQueued { flags |= Flag.reportsQueued }
        if hasExtras { flags |= Flag.extras }
        buffer.append(flags)
        buffer.append(littleEndian: maxMessages)
        buffer.append(littleEndian: maxBytes)
        guard hasExtras else { return }
        buffer.append(littleEndian: epoch)
        buffer.append(littleEndian: origin)
        buffer.append(littleEndian: turn)
        buffer.append(choice.rawValue)
        buffer.append(counted: group)
    }
}
