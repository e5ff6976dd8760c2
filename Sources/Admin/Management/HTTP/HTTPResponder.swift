import ConfigSchema
import Control
import HTTPTypes
import HummingbirdCore
import Listeners
import NIOCore
import Synchronization

/// Serves one listener's requests within its limits: reads the body, runs the handler on a worker, writes the response.
final class HTTPResponder: Sendable {
    private struct ConnectionEnded: Error {}

    /// For a request's body to arrive, and for a response to be read.
    private static let transferTimeout = TimeAmount.seconds(30)
    /// How long the rest of a refused body is discarded. Closing at once could reset the connection before the client has read.
    private static let linger = TimeAmount.seconds(2)
    private static let maxBufferedBytes = 128 << 20

    let connections: ConnectionTable
    let workers: WorkerPool
    private let keepsAlive: Bool
    private let trustedProxies: [AddressRange]
    private let admit: @Sendable (RequestHead) -> Admission
    /// The bodies of all requests in progress.
    private let bufferedBytes = Atomic(0)

    init(
        workers: WorkerPool, maxConnections: Int, keepsAlive: Bool, trustedProxies: [AddressRange] = [],
        admit: @escaping @Sendable (RequestHead) -> Admission
    ) {
        connections = ConnectionTable(limit: maxConnections)
        self.trustedProxies = trustedProxies
        self.workers = workers
        self.keepsAlive = keepsAlive
        self.admit = admit
    }

    func respond(to request: Request, with writer: consuming ResponseWriter, on channel: any Channel) async throws {
        let head = RequestHead(request.head, peer: caller(of: request.head, on: channel))
        let length = request.headers[.contentLength].flatMap { Int($0) }
        var hasUnreadBody = length ?? 0 > 0 || request.headers[.transferEncoding] != nil
        var chunks = request.body.makeAsyncIterator()
        var reply: HTTPReply
        defer { connections.setBusy(false, channel) }
        switch head.map(admit) ?? .reply(APIError(ControlError(.invalid, "the URL is not percent-encoded UTF-8")).reply)
        {
        case .reply(let immediate): reply = immediate
        case .accept(let limit, let run):
            var body: [UInt8] = []
            defer { bufferedBytes.subtract(body.count, ordering: .relaxed) }
            do {
                guard length ?? 0 <= limit else { throw Self.tooLarge(limit) }
                if request.headers[.expect]?.lowercased() == "100-continue" {
                    try await writer.writeInformationalHead(HTTPResponse(status: .continue))
                }
                try await read(&chunks, into: &body, limit: limit, on: channel)
                hasUnreadBody = false
                connections.setBusy(true, channel)
                reply = try await workers.run { [body] in run(body) }
            } catch let error as ControlError { reply = APIError(error).reply }
        }
        let isLast = request.headers[.connection] == LastRequestHandler.mark
        let closes = isLast || hasUnreadBody || !keepsAlive || reply.stream != nil
        if closes { reply.headers["connection"] = "close" }
        try await write(reply, hasBody: request.method != .head, with: writer, on: channel)
        guard closes else { return }
        let deadline = channel.close(after: Self.transferTimeout)
        defer { deadline.cancel() }
        try await channel.close(mode: .output)
        let lingering = channel.close(after: Self.linger)
        defer { lingering.cancel() }
        while hasUnreadBody, try await chunks.next() != nil {}
        throw ConnectionEnded()
    }

    /// The address that a trusted proxy names, or else the peer's. A proxy on a unix socket counts as 127.0.0.1.
    private func caller(of request: HTTPRequest, on channel: any Channel) -> String {
        let peer = channel.remoteAddress?.ipAddress
        guard !trustedProxies.isEmpty, let address = NetworkAddress(peer ?? "127.0.0.1") else { return peer ?? "" }
        let entries = request.headerFields.filter { $0.name.canonicalName == "x-forwarded-for" }
            .flatMap { $0.value.split { $0 == "," || $0.isWhitespace }.map(String.init) }
        let client = ForwardedFor.client(entries, peer: address) { address in
            trustedProxies.contains { $0.contains(address) }
        }
        return client?.address.text ?? peer ?? ""
    }

    private static func tooLarge(_ limit: Int) -> ControlError {
        ControlError(.tooLarge, "the body of this request must be at most \(limit) bytes")
    }

    private func read(
        _ chunks: inout RequestBody.AsyncIterator, into body: inout [UInt8], limit: Int, on channel: any Channel
    ) async throws {
        let deadline = channel.close(after: Self.transferTimeout)
        defer { deadline.cancel() }
        while let chunk = try await chunks.next() {
            body += chunk.readableBytesView
            let total = bufferedBytes.add(chunk.readableBytes, ordering: .relaxed).newValue
            guard body.count <= limit else { throw Self.tooLarge(limit) }
            guard total <= Self.maxBufferedBytes else {
                throw ControlError(.busy, "too many large requests are in progress")
            }
        }
    }

    private func write(
        _ reply: HTTPReply, hasBody: Bool, with writer: consuming ResponseWriter, on channel: any Channel
    ) async throws {
        var head = HTTPResponse(
            status: .init(code: reply.status),
            headerFields: [
                .cacheControl: "no-store", .xContentTypeOptions: "nosniff",
                .contentSecurityPolicy: "default-src 'none'; frame-ancestors 'none'",
            ])
        for (name, value) in reply.headers { if let name = HTTPField.Name(name) { head.headerFields[name] = value } }
        let hasContent = reply.status != 204 && reply.status != 304
        if hasContent {
            head.headerFields[.contentType] = reply.contentType
            if reply.stream == nil { head.headerFields[.contentLength] = "\(reply.body.count)" }
        }
        guard hasBody, hasContent else { return try await writer.writeResponse(head) }
        var deadline = channel.close(after: Self.transferTimeout)
        defer { deadline.cancel() }
        guard let stream = reply.stream else {
            return try await writer.write(response: head, body: ResponseBody(byteBuffer: ByteBuffer(bytes: reply.body)))
        }
        var body = try await writer.writeHead(head)
        while channel.isActive, let bytes = try await next(of: stream) {
            if !bytes.isEmpty { try await body.write(ByteBuffer(bytes: bytes)) }
            deadline.cancel()
            deadline = channel.close(after: Self.transferTimeout)
            try await Task.sleep(for: .milliseconds(100))
        }
        try await body.finish(nil)
    }

    /// Nil at the end of the stream.
    private func next(of stream: @escaping @Sendable () throws -> [UInt8]) async throws -> [UInt8]? {
        do { return try await workers.run(stream) } catch let error as ControlError {
            return error.kind == .busy ? [] : nil
        }
    }
}

extension Channel {
    fileprivate func close(after delay: TimeAmount) -> Scheduled<Void> {
        eventLoop.scheduleTask(in: delay) { self.close(promise: nil) }
    }
}
