import Broker
import Control
import FoundationEssentials
import Synchronization

/// One client's live tail, as server-sent events. It holds one of the node's slots until it is released.
final class TailStream: Sendable {
    struct Event: ControlMessage {
        var id: String
        var topic: String
        /// Nil where the publisher did not travel with the message.
        var clientid: String?
        var qos: Int
        var retain: Bool
        var timestamp: Int64
        var payload: String
        var payloadEncoding: TextEncoding
        /// Of a typed topic.
        var payloadDecoded: DecodedPayload?
    }

    private static let maxStreams = 16
    private static let openStreams = Mutex(0)

    static let route = Route.raw(
        .get, "/sse/subscribe", "Follow a filter's messages as server-sent events", .administer, query: ["topic"]
    ) { request in
        guard let filter = request.string("topic") else {
            throw ControlError(.invalid, "the parameter topic is missing")
        }
        return HTTPReply(
            contentType: "text/event-stream", headers: ["x-accel-buffering": "no"],
            stream: try TailStream(request, filter: filter).next)
    }.with(\.contentType, "text/event-stream")

    private let tail: MessageTail
    private let checkCaller: @Sendable () throws -> Void
    /// For each batch, since the rules may change meanwhile.
    private let makeViewer: @Sendable () -> PayloadViewer?
    private let lastHeartbeat = Mutex<ContinuousClock.Instant?>(nil)

    private init(_ request: APIRequest, filter: String) throws {
        let (head, plane, isLocal) = (request.head, request.plane, request.caller.kind == .local)
        checkCaller = { if !isLocal { try Permission.administer.check(Credential(head, plane.authenticator).caller) } }
        makeViewer = { [caller = request.caller] in plane.payloadViewer(for: caller) }
        tail = try Self.openStreams.withLock { count in
            guard count < Self.maxStreams else {
                throw ControlError(.busy, "a node can have at most \(Self.maxStreams) open streams")
            }
            let tail = try plane.tail(filter, as: request.caller)
            count += 1
            return tail
        }
    }

    deinit { Self.openStreams.withLock { $0 -= 1 } }

    /// - Throws: once the credential is no longer valid.
    private func next() throws -> [UInt8] {
        try checkCaller()
        let (messages, skipped) = try tail.read()
        // The comment tells the client that it is subscribed, and the node that the client has gone.
        var bytes: [UInt8] = lastHeartbeat.withLock { last in
            guard last.map({ .now - $0 >= .seconds(1) }) ?? true else { return [] }
            last = .now
            return Array(":\n\n".utf8)
        }
        let viewer = messages.isEmpty ? nil : makeViewer()
        for message in messages {
            let text = String(validating: message.payload, as: UTF8.self)
            let event = Event(
                id: message.id, topic: message.topic, clientid: message.clientID, qos: message.qos,
                retain: message.isRetained,
                timestamp: message.receivedAt,
                payload: text ?? Data(message.payload).base64EncodedString(),
                payloadEncoding: text == nil ? .base64 : .plain,
                payloadDecoded: viewer?.decoded(message.payload, topic: message.topic, receivedAt: message.receivedAt))
            bytes += "data: ".utf8
            bytes += try ControlJSON.encode(event)
            bytes += "\n\n".utf8
        }
        if skipped > 0 { bytes += "event: skipped\ndata: {\"count\":\(skipped)}\n\n".utf8 }
        return bytes
    }
}
