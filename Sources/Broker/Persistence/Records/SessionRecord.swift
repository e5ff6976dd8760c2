import Access
package import Buffers
import MQTTCodec
import Sessions

/// The part of a stored session that only its holder interprets. Versions up to 4 are those of the node's own WAL.
///
/// The ``SessionDetails`` stand where a reader that does not know them skips them: at the end, or with a will, whose
/// payload is the end, in the will's queue target.
package struct SessionRecord {
    private static let version: UInt8 = 5

    private enum Flag {
        static let cleanStart: UInt8 = 1
        static let username: UInt8 = 2
        static let will: UInt8 = 4
        static let owner: UInt8 = 8
        static let incomplete: UInt8 = 16
        static let access: UInt8 = 32
        static let details: UInt8 = 64
        static let connection: UInt8 = 128
    }

    /// Milliseconds since 1970, like the next.
    var createdAt: Int64
    /// 0 while the client is connected.
    package var leftAt: Int64
    /// Seconds.
    var expiryInterval: UInt32
    var isCleanStart: Bool
    var username: String?
    package var owner: String?
    var access: ClientAccess?
    var will: Will?
    /// The connection whose end has not been raised. [ADR-0067]
    var connection: ConnectionSummary?
    private(set) var details: SessionDetails?
    /// What only versions up to 4 have. An incomplete session was arriving from a node that still has it.
    package private(set) var legacy: (sentBelow: UInt64, connectedAt: Int64, isIncomplete: Bool) = (0, 0, false)

    init(_ session: Session, connection: ConnectionSummary?) {
        (createdAt, leftAt, expiryInterval) = (session.createdAt, session.leftAt, session.expiryInterval)
        (isCleanStart, username, owner) = (session.isCleanStart, session.username, session.owner)
        (access, will) = (session.access, session.will ?? session.leavingWill)
        self.connection = connection
        details = SessionDetails(session)
    }

    package var encoded: [UInt8] { OutputBuffer.encode(append) }

    private func append(to buffer: OutputBuffer) {
        var flags = isCleanStart ? Flag.cleanStart : 0
        if username != nil { flags |= Flag.username }
        if will != nil { flags |= Flag.will }
        if owner != nil { flags |= Flag.owner }
        if access != nil { flags |= Flag.access }
        if connection != nil { flags |= Flag.connection }
        if details != nil { flags |= Flag.details }
        buffer.append(Self.version)
        buffer.append(flags)
        buffer.append(littleEndian: createdAt)
        buffer.append(littleEndian: leftAt)
        buffer.append(littleEndian: expiryInterval)
        buffer.append(counted: username ?? "")
        buffer.append(counted: owner ?? "")
        if let access { StoredAccess.append(access, to: buffer) }
        connection?.append(to: buffer)
        let details = details.map { OutputBuffer.encode($0.append) } ?? []
        guard let will else { return details.withUnsafeBytes { buffer.append($0) } }
        buffer.append(littleEndian: will.delay)
        buffer.append(flag: will.expiry != nil)
        buffer.append(littleEndian: will.expiry ?? 0)
        StoredMessageCodec.append(will.message.view, targetBytes: details, to: buffer)
    }

    package init?(_ bytes: Bytes, clientID: String) {
        var reader = StoredReader(bytes)
        let (version, flags) = (reader.byte(), reader.byte())
        guard 1...Self.version ~= version else { return nil }
        (createdAt, leftAt, expiryInterval) = (reader.integer(), reader.integer(), reader.integer())
        if version <= 4 {
            let (sentBelow, journalEntries) = (reader.integer(UInt64.self), Int(reader.byte()))
            _ = reader.take((version > 2 ? 24 * journalEntries : 0) + (version > 1 ? 8 : 0))
            let claimedAt = version > 1 ? reader.integer(UInt64.self) : 0
            legacy = (sentBelow, Int64(claimedAt >> 16), flags & Flag.incomplete != 0)
        }
        isCleanStart = flags & Flag.cleanStart != 0
        let (name, user) = (reader.text(), reader.text())
        username = flags & Flag.username != 0 ? name : nil
        owner = flags & Flag.owner != 0 ? user : nil
        if flags & Flag.access != 0 {
            access = StoredAccess.read(&reader, clientID: clientID, username: username, owner: owner)
        }
        if flags & Flag.connection != 0 { connection = ConnectionSummary(&reader) }
        if flags & Flag.will != 0 {
            let (delay, hasExpiry, expiry) = (reader.integer(UInt32.self), reader.flag(), reader.integer(UInt32.self))
            guard !reader.hasFailed, let message = StoredMessageCodec.decode(reader.rest) else { return nil }
            will = Will(message: message.makeMessage(), delay: delay, expiry: hasExpiry ? expiry : nil)
            if flags & Flag.details != 0 {
                details = message.target?.sharedFilter.withUnsafeBytes { SessionDetails($0) }
            }
        } else if flags & Flag.details != 0 {
            details = SessionDetails(reader.rest)
        }
        if let details { access = access?.with(mountpoint: details.mountpoint, attributes: details.attributes) }
        guard !reader.hasFailed else { return nil }
    }

    func restore(_ session: Session, hasAccessControl: Bool) {
        (session.username, session.owner, session.isCleanStart) = (username, owner, isCleanStart)
        (session.expiryInterval, session.will, session.leftAt) = (expiryInterval, will, leftAt)
        session.lastConnect = details?.lastConnect
        for stream in details?.streams ?? [] { _ = session.add(stream.makeSubscription(of: session)) }
        if hasAccessControl {
            session.access = access ?? ClientAccess(clientID: session.clientID, username: username, owner: owner)
        }
    }
}

extension StoredSubscription {
    init(_ subscription: Subscription) {
        let options = subscription.options
        self.init(filter: Array(subscription.filter.utf8), qos: options.qos)
        (noLocal, retainAsPublished, retainHandling) = (
            options.noLocal, options.retainAsPublished, options.retainHandling
        )
        (identifier, claim) = (options.subscriptionIdentifier, subscription.claim.map { Array($0.utf8) })
    }

    func makeSubscription(of session: Session, stream: StreamSubscription? = nil) -> Subscription {
        let options = DeliveryOptions(
            qos: qos, noLocal: noLocal, retainAsPublished: retainAsPublished, retainHandling: retainHandling,
            subscriptionIdentifier: identifier)
        return Subscription(
            session: session, filter: String(decoding: filter, as: UTF8.self), options: options,
            claim: claim.map { String(decoding: $0, as: UTF8.self) }, isAutomatic: claim == nil, stream: stream)
    }
}
