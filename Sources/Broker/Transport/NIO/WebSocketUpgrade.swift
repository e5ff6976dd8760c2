import ConfigSchema
import NIOCore
import NIOHTTP1

/// The HTTP stage of a WebSocket listener: one request, which becomes a WebSocket or is answered and closed.
struct WebSocketUpgrade: Sendable {
    private let listener: NIOListener
    private let loop: NIOShardLoop
    private let endpoints: Endpoints
    private let maxFrameSize: Int
    private let rules: WebSocketRules

    init(listener: NIOListener, loop: NIOShardLoop, endpoints: Endpoints, maxFrameSize: Int) {
        self.listener = listener
        self.loop = loop
        self.endpoints = endpoints
        self.maxFrameSize = maxFrameSize
        let options = listener.options
        rules = WebSocketRules(
            path: options.webSocketPath, failsWithoutSubprotocol: options.failsWithoutSubprotocol,
            subprotocols: options.subprotocols, origins: options.origins,
            allowsMissingOrigin: options.allowsMissingOrigin)
    }

    func begin(_ channel: any Channel) throws {
        loop.beginTick()
        let acceptedAt = loop.shard.now
        try rules.addStages(
            to: channel, maxRequestSize: ListenerContext.maximumConnectSize, maxFrameSize: maxFrameSize,
            timeout: .milliseconds(min(loop.shard.settings.idleTimeout, 86_400_000))
        ) { channel, head, limit in
            let client = client(of: head)
            try listener.takePlaceOfClient(on: channel, client, behind: endpoints)
            try channel.pipeline.syncOperations.addHandler(
                WebSocketHandler(
                    loop: loop, listener: listener.context, endpoints: client, limit: limit,
                    idleTimeout: listener.options.webSocketIdleTimeout, acceptedAt: acceptedAt))
        }
    }

    /// The ends of the connection, as a trusted proxy says in its headers.
    private func client(of head: HTTPRequestHead) -> Endpoints {
        let entries = head.headers[canonicalForm: listener.options.addressHeader]
        guard !entries.isEmpty, let peer = NetworkAddress(endpoints.peerHost),
            let found = ForwardedFor.client(
                entries.map(String.init), peer: peer, isTrusted: { listener.context.trusts($0) })
        else { return endpoints }
        var endpoints = endpoints
        endpoints.peerHost = found.address.text
        let port = head.headers.first(name: listener.options.portHeader).flatMap { UInt16($0) }
        endpoints.peerPort = Int(found.port ?? port ?? 0)
        return endpoints
    }
}
