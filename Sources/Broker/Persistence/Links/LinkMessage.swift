import Buffers
import MQTTCodec
import RuleEngine
import Sessions

/// A message between nodes:
///
///     length of what follows (4) · flags · hops · copies · topic count (2) · properties count (4) · client id count (2) · user name
///     count (2) · received at (8) · id (16) · [expires at (8)] ·  [group count (2) · passes]
///     client id · user name · topic · properties · group · payload
///
/// Little-endian. Times are of the sender's clock, which the batch tells. The publisher's session is not in it: its number
/// means nothing on another node. A ``ShortMessage`` may stand in its place.
struct LinkMessage {
    private static let headerBytes = 41

    private enum Flag {
        static let retained: UInt8 = 4
        static let duplicate: UInt8 = 8
        static let bypasses: UInt8 = 16
        static let expires: UInt8 = 32
        static let group: UInt8 = 64
        static let hasUsername: UInt8 = 128
    }

    var topic: Bytes
    var properties: Bytes
    var payload: Bytes
    var traits: MessageTraits
    var id: MessageID
    var clientID: Bytes
    var username: Bytes?
    /// The shared group that a member is to be chosen of, as ``SharedGroup/name``; empty for all who subscribe.
    var group: Bytes
    /// An encoded ``GroupHop``.
    var passes: UInt8

    /// Without publisher. Computed: an optional of a struct with an unowned reference that is nil reads as nil.
    var view: MessageView {
        MessageView(
            topic: topic, properties: properties, payload: payload, traits: traits, id: id, uncountedPublisher: nil)
    }

    /// A copy with its publisher.
    func makeMessage() -> Message { Message.make(copying: view, publisher: makePublisher()) }

    /// Gives the message to a member of the shared group that it names.
    func deliver(_ view: MessageView, toGroupOf route: Route, by groups: SharedGroupDispatcher) {
        let snapshot = route.groups.first { $0.group.name.withUnsafeBytes { compareBytes($0, group) == 0 } }
        groups.receiveFromNode(view, group: snapshot, client: clientID, hop: GroupHop(encoded: passes))
    }

    func makePublisher() -> Publisher? { Publisher(encodedID: clientID, username: username) }

    // MARK: Writing

    static func append(_ view: MessageView, group: Bytes, passes: UInt8, to buffer: OutputBuffer) {
        let none = Bytes(start: nil, count: 0)
        let (client, user) = source(of: view)
        var flags = flags(of: view.traits)
        if group.count > 0 { flags |= Flag.group }
        if user != nil { flags |= Flag.hasUsername }
        let size =
            headerBytes + (view.traits.hasExpiry ? 8 : 0)
            + (group.count > 0 ? 3 + group.count : 0) + client.count + (user?.count ?? 0) + view.topic.count
            + view.properties.count + view.payload.count
        buffer.reserve(size)
        let header = buffer.writePointer
        func store<T: FixedWidthInteger & BitwiseCopyable>(_ value: T, at offset: Int) {
            header.storeBytes(of: value.littleEndian, toByteOffset: offset, as: T.self)
        }
        store(UInt32(truncatingIfNeeded: size - 4), at: 0)
        store(flags, at: 4)
        store(view.traits.hops, at: 5)
        store(view.traits.copies.rawValue, at: 6)
        store(UInt16(truncatingIfNeeded: view.topic.count), at: 7)
        store(UInt32(truncatingIfNeeded: view.properties.count), at: 9)
        store(UInt16(truncatingIfNeeded: client.count), at: 13)
        store(UInt16(truncatingIfNeeded: user?.count ?? 0), at: 15)
        store(view.traits.receivedAt, at: 17)
        store(view.id.high, at: 25)
        store(view.id.low, at: 33)
        buffer.advance(headerBytes)
        if view.traits.hasExpiry { buffer.append(littleEndian: view.traits.expiresAt) }
        if group.count > 0 {
            buffer.append(littleEndian: UInt16(truncatingIfNeeded: group.count))
            buffer.append(passes)
        }
        buffer.append(client)
        buffer.append(user ?? none)
        buffer.append(view.topic)
        buffer.append(view.properties)
        buffer.append(group)
        buffer.append(view.payload)
    }

    @inline(__always)
    static func flags(of traits: MessageTraits) -> UInt8 {
        var flags = traits.qos & 3
        if traits.isRetained { flags |= Flag.retained }
        if traits.isDuplicate { flags |= Flag.duplicate }
        if traits.bypassesHooks { flags |= Flag.bypasses }
        if traits.hasExpiry { flags |= Flag.expires }
        return flags
    }

    private static func source(of view: MessageView) -> (client: Bytes, user: Bytes?) {
        guard let publisher = view.uncountedPublisher else { return (Bytes(start: nil, count: 0), nil) }
        return publisher._withUnsafeGuaranteedRef { publisher in
            let user = publisher.usernameValue
            return (publisher.clientIDValue.bytes, user.isUndefined ? nil : user.bytes)
        }
    }

    // MARK: Reading

    private init() {
        let none = Bytes(start: nil, count: 0)
        (topic, properties, payload, clientID, group) = (none, none, none, none, none)
        traits = MessageTraits(receivedAt: 0, publisherID: 0, qos: 0, isRetained: false)
        id = MessageID(high: 0, low: 0)
        passes = 0

    }

    /// - Parameters:
    ///   - reader: stands at a message, and behind it afterwards.
    ///   - lead: how far this node's clock is ahead of the sender's, in milliseconds.
    /// - Returns: nil when these are not the bytes of one.
    static func read(_ reader: inout StoredReader, lead: Int64) -> LinkMessage? {
        var messages = Reader(reader.rest, lead: lead)
        guard !reader.hasFailed, messages.next() else { return nil }
        _ = reader.take(reader.rest.count - messages.rest.count)
        return messages.message
    }

    /// The messages of a batch, one after another in the same place: they are many, and not small.
    struct Reader {
        private(set) var rest: Bytes
        private let lead: Int64
        private(set) var message = LinkMessage()
        /// What comes next is no message.
        private(set) var isDamaged = false
        /// There is a message, and a ``ShortMessage`` may follow it.
        private var isPlain = false

        init(_ bytes: Bytes, lead: Int64) {
            rest = bytes
            self.lead = lead
        }

        /// - Returns: false at the end, and where the bytes are not those of a message.
        mutating func next() -> Bool {
            guard rest.count > 0, !isDamaged else { return false }
            if isPlain, let short = ShortMessage(rest) {
                take(short)
                return true
            }
            guard rest.count >= headerBytes, let start = rest.baseAddress else {
                isDamaged = true
                return false
            }
            let size = 4 + Int(UInt32(littleEndian: start.loadUnaligned(as: UInt32.self)))
            guard size >= headerBytes, size <= rest.count, message.fill(from: start, size, lead: lead) else {
                isDamaged = true
                return false
            }
            rest = Bytes(start: start + size, count: rest.count - size)
            isPlain = size == headerBytes + message.topic.count + message.payload.count
            return true
        }

        /// Goes on only to a message that differs from the last one in nothing but identity and payload.
        @inline(__always)
        mutating func nextOfSameTopic() -> Bool {
            guard isPlain, let short = ShortMessage(rest), short.topicCount == 0 else { return false }
            take(short)
            return true
        }

        @inline(__always)
        private mutating func take(_ short: ShortMessage) {
            let topicEnd = ShortMessage.headerBytes + short.topicCount
            if short.topicCount > 0 { message.topic = Bytes(rebasing: rest[ShortMessage.headerBytes..<topicEnd]) }
            message.payload = Bytes(rebasing: rest[topicEnd..<short.size])
            message.id.low &+= short.step
            rest = Bytes(rebasing: rest[short.size...])
        }
    }

    /// - Parameters:
    ///   - start: of a message's bytes, of which there are ``headerBytes`` at least.
    ///   - size: how many there are.
    private mutating func fill(from start: UnsafeRawPointer, _ size: Int, lead: Int64) -> Bool {
        func load<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type, _ offset: Int) -> T {
            T(littleEndian: start.loadUnaligned(fromByteOffset: offset, as: type))
        }
        let flags = load(UInt8.self, 4)
        traits = MessageTraits(
            receivedAt: load(Int64.self, 17), publisherID: 0, qos: flags & 3, isRetained: flags & Flag.retained != 0)
        traits.isDuplicate = flags & Flag.duplicate != 0
        traits.bypassesHooks = flags & Flag.bypasses != 0
        traits.hops = load(UInt8.self, 5)
        traits.copies = Copies(rawValue: load(UInt8.self, 6)) ?? .unknown
        id = MessageID(high: load(UInt64.self, 25), low: load(UInt64.self, 33))
        var position = Self.headerBytes
        var groupCount = 0
        passes = 0
        if flags & (Flag.expires | Flag.group) != 0 {
            var fields = StoredReader(Bytes(start: start + position, count: size - position))
            let room = fields.rest.count
            guard readExtras(&fields, flags, lead: lead, &groupCount) else { return false }
            position += room - fields.rest.count
        }
        func take(_ count: Int) -> Bytes {
            defer { position += count }
            return Bytes(start: start + position, count: count)
        }
        let (clientCount, userCount) = (Int(load(UInt16.self, 13)), Int(load(UInt16.self, 15)))
        let (topicCount, propertiesCount) = (Int(load(UInt16.self, 7)), Int(load(UInt32.self, 9)))
        let payloadCount = size - position - clientCount - userCount - topicCount - propertiesCount - groupCount
        guard payloadCount >= 0, flags & 3 < 3 else { return false }
        clientID = take(clientCount)
        let user = take(userCount)
        username = flags & Flag.hasUsername != 0 ? user : nil
        topic = take(topicCount)
        properties = take(propertiesCount)
        group = take(groupCount)
        payload = take(payloadCount)
        return true
    }

    /// What few messages have.
    private mutating func readExtras(
        _ fields: inout StoredReader, _ flags: UInt8, lead: Int64, _ groupCount: inout Int
    ) -> Bool {
        if flags & Flag.expires != 0 {
            let (moved, overflows) = fields.integer(Int64.self).addingReportingOverflow(lead)
            guard !overflows else { return false }
            traits.expiresAt = moved
        }
        if flags & Flag.group != 0 {
            groupCount = Int(fields.integer(UInt16.self))
            passes = fields.byte()
        }
        return !fields.hasFailed
    }

    /// Whether clients may get it as it is: topic and properties are as the codec lets them in.
    var isDeliverable: Bool { hasDeliverableTopic && hasDeliverableProperties }

    var hasDeliverableTopic: Bool {
        do throws(ProtocolViolation) {
            try PublishView.validate(topic: topic)
            return true
        } catch {
            return false
        }
    }

    var hasDeliverableProperties: Bool {
        guard properties.count > 0 else { return true }
        do throws(ProtocolViolation) {
            _ = try PublishView.scan(properties, from: .client)
            return !PublishView.needsRewriting(properties)
        } catch {
            return false
        }
    }
}
