import Access
import Buffers
import Mesh
import RuleEngine

/// Who published: shared by all messages of one connection, for the columns of message events.
///
/// Immutable; the values point into memory that lives as long as this object.
final class Publisher: @unchecked Sendable {
    /// What a client has asked to publish.
    struct Claim {
        var topic: [UInt8]
        var qos: UInt8
        var isRetained = true
    }

    let clientID: String
    let username: String?
    let peerHost: String
    let peerName: String
    /// The rule that publishes; nil for a client.
    let ruleID: String?
    /// What the client may is looked up by; nil without access control.
    let access: ClientAccess?
    /// The request that the client had the right for. A delayed message has it, and so has a retained message that `rewrite`
    /// or a transformation has changed.
    let claim: Claim?
    /// Uptime in nanoseconds since when its client has not been connected to another node; `max` if that is unknown.
    let presentSince: Int64
    /// The connection, for the order of retained messages; nil if the message came from none on this node.
    let writer: RetainedWriter?
    let clientIDValue: Value
    let usernameValue: Value
    let peerHostValue: Value
    let peerNameValue: Value
    private let texts: UnsafeMutableRawBufferPointer
    /// Not allocated for a client without attributes.
    private let attributes: UnsafeMutableBufferPointer<Member>

    var attributesValue: Value { attributes.isEmpty ? .emptyObject : .object(UnsafeBufferPointer(attributes)) }

    init(
        clientID: String, username: String?, peerHost: String, peerName: String, access: ClientAccess? = nil,
        claim: Claim? = nil, ruleID: String? = nil, presentSince: Int64 = .max, writer: RetainedWriter? = nil
    ) {
        self.writer = writer
        self.presentSince = presentSince
        self.access = access
        self.claim = claim
        self.ruleID = ruleID
        self.clientID = clientID
        self.username = username
        self.peerHost = peerHost
        self.peerName = peerName
        let pairs = access?.attributes.values.sorted { $0.key < $1.key } ?? []
        let parts = [clientID, username ?? "", peerHost, peerName] + pairs.flatMap { [$0.key, $0.value] }
        texts = .allocate(byteCount: parts.reduce(1) { $0 + $1.utf8.count }, alignment: 1)
        var values: [Value] = []
        var offset = 0
        for part in parts {
            let slice = UnsafeMutableRawBufferPointer(rebasing: texts[offset..<offset + part.utf8.count])
            slice.copyBytes(from: part.utf8)
            values.append(.string(Bytes(slice)))
            offset += part.utf8.count
        }
        clientIDValue = values[0]
        usernameValue = username == nil ? .undefined : values[1]
        peerHostValue = peerHost.isEmpty ? .undefined : values[2]
        peerNameValue = peerHost.isEmpty ? .undefined : values[3]
        attributes = pairs.isEmpty ? .init(start: nil, count: 0) : .allocate(capacity: pairs.count)
        for index in pairs.indices {
            attributes.initializeElement(
                at: index, to: Member(key: values[4 + 2 * index].bytes, value: values[5 + 2 * index]))
        }
    }

    /// The same client, for a retained message that differs from what it had the right for.
    convenience init(_ publisher: Publisher, claim: Claim) {
        self.init(
            clientID: publisher.clientID, username: publisher.username, peerHost: publisher.peerHost,
            peerName: publisher.peerName, access: publisher.access, claim: claim, ruleID: publisher.ruleID,
            presentSince: publisher.presentSince, writer: publisher.writer)
    }

    /// The same client, for its will or a delayed message.
    convenience init(_ publisher: Publisher, writer: RetainedWriter?, access: ClientAccess? = nil) {
        self.init(
            clientID: publisher.clientID, username: publisher.username, peerHost: publisher.peerHost,
            peerName: publisher.peerName, access: publisher.access ?? access, claim: publisher.claim,
            ruleID: publisher.ruleID,
            presentSince: publisher.presentSince, writer: writer)
    }

    deinit {
        texts.deallocate()
        attributes.deallocate()
    }
}

extension Publisher {
    /// The publisher of a stored or forwarded message; nil if no client published it.
    convenience init?(encodedID clientID: Bytes, username: Bytes?) {
        guard !clientID.isEmpty else { return nil }
        self.init(
            clientID: String(decoding: clientID, as: UTF8.self),
            username: username.map { String(decoding: $0, as: UTF8.self) }, peerHost: "", peerName: "")
    }
}
