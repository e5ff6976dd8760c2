import Access
import Broker
import Membership

/// Times are milliseconds since 1970.
package struct ClientRecord: ControlMessage {
    package var node: String
    package var clientid: String
    @Nullable package var username: String?
    package var peername: String
    package var ipAddress: String
    package var listener: String?
    package var connected: Bool
    package var protoVer: Int
    package var cleanStart: Bool
    package var keepalive: Int
    package var sessionExpiryInterval: Int
    package var subscriptionsCnt: Int
    package var inflightCnt: Int
    package var mqueueLen: Int
    package var awaitingRelCnt: Int
    package var deliveredMsgs: Int
    package var enqueuedMsgs: Int
    package var mqueueDropped: Int
    package var createdAt: Int
    @Nullable package var connectedAt: Int?
    /// Set only for an offline client, like the next; `connectedAt` is nil then.
    package var lastConnectedAt: Int?
    package var disconnectedAt: Int?
    package var clientAttrs: [String: String]?
    package var mountpoint: String?
    package var shard: Int
    /// By EMQX's names. Packets, bytes and messages are those of the current connection; drops and denials are the session's.
    package var traffic: [String: Int]
    package var health: Health?
    /// These are the session's denied messages, subscriptions and wills.
    package var refusals: [RefusalRecord]
    /// The limits have EMQX's names, and 0 means no limit.
    package var limits: [String: Int]
    package var isBridge: Bool
    package var durable: Bool

    /// For ``Window/after``.
    package var cursor: [String] { [node, clientid] }
}

extension ClientRecord {
    init(_ client: ClientStatus, node: String) {
        let statistics = client.statistics
        var traffic = [
            "recv_msg.denied": statistics.denials[.publishDenied]?.count ?? 0,
            "recv_msg.dropped": statistics.releaseTimeouts,
            "recv_msg.dropped.await_pubrel_timeout": statistics.releaseTimeouts,
            "send_msg.dropped": statistics.dropped, "send_msg.dropped.expired": statistics.droppedExpired,
            "send_msg.dropped.queue_full": statistics.droppedQueueFull,
            "send_msg.dropped.too_large": statistics.droppedTooLarge,
        ]
        for (side, counts) in [("recv", client.received), ("send", client.sent)] {
            traffic["\(side)_pkt"] = counts.packets
            traffic["\(side)_cnt"] = counts.transfers
            traffic["\(side)_oct"] = counts.bytes
            for qos in 0..<3 {
                traffic["\(side)_msg.qos\(qos)"] = counts.messages[qos]
                traffic["\(side)_msg", default: 0] += counts.messages[qos]
            }
        }
        let limits = [
            "inflight_max": client.limits.inflight, "mqueue_max": client.limits.queued,
            "awaiting_rel_max": client.limits.awaitingRelease, "subscriptions_max": client.limits.subscriptions,
        ].mapValues { $0 == .max ? 0 : $0 }
        self.init(
            node: node, clientid: client.clientID, username: client.username, peername: client.peerName,
            ipAddress: client.peerHost,
            listener: client.listener, connected: client.isConnected, protoVer: client.protocolVersion,
            cleanStart: client.cleanStart,
            keepalive: client.keepAlive, sessionExpiryInterval: Int(client.sessionExpiryInterval),
            subscriptionsCnt: client.subscriptionCount, inflightCnt: client.inflight, mqueueLen: client.queued,
            awaitingRelCnt: client.awaitingRelease, deliveredMsgs: statistics.delivered,
            enqueuedMsgs: statistics.enqueued,
            mqueueDropped: statistics.dropped, createdAt: Int(client.createdAt),
            connectedAt: client.isConnected ? client.connectedAt.map(Int.init) : nil,
            lastConnectedAt: client.isConnected ? nil : client.connectedAt.map(Int.init),
            disconnectedAt: client.disconnectedAt.map(Int.init),
            clientAttrs: client.attributes.isEmpty ? nil : client.attributes,
            mountpoint: client.mountpoint.isEmpty ? nil : client.mountpoint,
            shard: client.shard, traffic: traffic, health: .ofSubscriber(client.subscriber),
            refusals: statistics.denials.entries.map(RefusalRecord.init).merged, limits: limits,
            isBridge: client.isBridge, durable: client.isPersistent)
    }
}

package struct SubscriptionRecord: ControlMessage {
    package var node: String
    package var clientid: String
    package var topic: String
    package var qos: Int
    /// No Local, 0 or 1.
    package var nl: Int
    /// Retain Handling.
    package var rh: Int
    /// Retain As Published, 0 or 1.
    package var rap: Int

    /// For ``Window/after``.
    package var cursor: [String] { [node, clientid, topic] }

    init(_ status: SubscriptionStatus, of clientID: String, node: String) {
        self.node = node
        clientid = clientID
        topic = status.filter
        qos = status.qos
        nl = status.noLocal ? 1 : 0
        rh = status.retainHandling
        rap = status.retainAsPublished ? 1 : 0
    }
}

package enum ClientOperations {
    package struct Query: ControlMessage {
        package var filter: ClientFilter
        package var window: Window

        package init(filter: ClientFilter, window: Window) {
            self.filter = filter
            self.window = window
        }
    }

    package struct SubscriptionQuery: ControlMessage {
        package var filter: SubscriptionFilter
        package var window: Window

        package init(filter: SubscriptionFilter, window: Window) {
            self.filter = filter
            self.window = window
        }
    }

    package struct Subscription: ControlMessage {
        package var topic: String
        package var qos: Int?
        package var nl: Int?
        package var rap: Int?
        package var rh: Int?

        package init(topic: String, qos: Int? = nil, nl: Int? = nil, rap: Int? = nil, rh: Int? = nil) {
            self.topic = topic
            self.qos = qos
            self.nl = nl
            self.rap = rap
            self.rh = rh
        }
    }

    package struct SubscribeRequest: ControlMessage {
        package var id: String
        package var subscriptions: [Subscription]

        package init(id: String, subscriptions: [Subscription]) {
            self.id = id
            self.subscriptions = subscriptions
        }
    }

    package struct UnsubscribeRequest: ControlMessage {
        package var id: String
        package var topics: [String]

        package init(id: String, topics: [String]) {
            self.id = id
            self.topics = topics
        }
    }

    /// The most subscriptions or clients in one change.
    package static let maxBulk = 1000

    static let all: [any AnyControlOperation] = [
        list, listHere, show, kick, subscriptions, subscriptionsHere, subscriptionsOfClient, subscribe, unsubscribe,
    ]

    package static let list = ControlOperation<Query, Page<ClientRecord>>.query("clients.list") {
        plane, caller, query in
        try plane.page(listHere, query, as: caller)
    }.unredacted

    static let listHere = ControlOperation<Query, Page<ClientRecord>>.query("clients.list-here") { plane, _, query in
        try ClientSearch(plane.node, query.window).clients(query.filter)
    }.unredacted

    package static let subscriptions = ControlOperation<SubscriptionQuery, Page<SubscriptionRecord>>.query(
        "subscriptions.list"
    ) {
        plane, caller, query in try plane.page(subscriptionsHere, query, as: caller)
    }.unredacted

    static let subscriptionsHere = ControlOperation<SubscriptionQuery, Page<SubscriptionRecord>>.query(
        "subscriptions.list-here"
    ) {
        plane, _, query in try ClientSearch(plane.node, query.window).subscriptions(query.filter)
    }.unredacted

    package static let show = ControlOperation<Target, ClientRecord>.query("clients.show") { plane, _, client in
        ClientRecord(try status(of: client.id, plane), node: plane.node.name)
    }.unredacted

    package static let subscriptionsOfClient = ControlOperation<Target, [SubscriptionRecord]>.query(
        "subscriptions.show"
    ) { plane, _, client in
        try status(of: client.id, plane).subscriptions.map {
            SubscriptionRecord($0, of: client.id, node: plane.node.name)
        }
    }.unredacted

    /// Ends the client's connection and session, on whichever node they are.
    package static let kick = ControlOperation<Target, Done>.change("clients.kick", audit: \.id) {
        plane, caller, client in
        var isGone = try ClientAdministration(plane.node).kick(client.id)
        for node in plane.node.otherNodes(withClient: client.id) {
            isGone = try plane.cluster?.clients.kick(client.id, on: node) == true || isGone
        }
        guard isGone else { throw notFound(client.id, plane) }
        return Done()
    }

    package static let subscribe = ControlOperation<SubscribeRequest, [SubscriptionRecord]>.change(
        "subscriptions.add", audit: { "\($0.id) \($0.subscriptions.map(\.topic).joined(separator: " "))" }
    ) { plane, _, request in
        guard request.subscriptions.count <= maxBulk else { throw tooMany }
        let wanted = try request.subscriptions.map { entry in
            let (qos, nl, rap, rh) = (entry.qos ?? 0, entry.nl ?? 0, entry.rap ?? 0, entry.rh ?? 0)
            guard [qos, rh].allSatisfy((0...2).contains), [nl, rap].allSatisfy((0...1).contains) else {
                throw ControlError(.invalid, "qos and rh must be 0, 1 or 2; nl and rap must be 0 or 1")
            }
            return SubscriptionStatus(
                filter: entry.topic, qos: qos, noLocal: nl == 1, retainAsPublished: rap == 1, retainHandling: rh)
        }
        guard let refusals = try ClientAdministration(plane.node).subscribe(request.id, to: wanted) else {
            throw notFound(request.id, plane)
        }
        let refused = zip(wanted, refusals).compactMap { wanted, refusal in refusal.map { "\(wanted.filter): \($0)" } }
        guard refused.isEmpty else {
            let made = wanted.count - refused.count
            throw ControlError(
                .rejected,
                "\(made) of \(wanted.count) subscriptions were created; refused: \(refused.prefix(10).joined(separator: ", "))"
            )
        }
        return wanted.map { SubscriptionRecord($0, of: request.id, node: plane.node.name) }
    }

    package static let unsubscribe = ControlOperation<UnsubscribeRequest, Done>.change(
        "subscriptions.del", audit: { "\($0.id) \($0.topics.joined(separator: " "))" }
    ) { plane, _, request in
        guard request.topics.count <= maxBulk else { throw tooMany }
        guard try ClientAdministration(plane.node).unsubscribe(request.id, from: request.topics) else {
            throw notFound(request.id, plane)
        }
        return Done()
    }

    private static let tooMany = ControlError(.tooLarge, "one request can change at most \(maxBulk) subscriptions")

    private static func status(of clientID: String, _ plane: ControlPlane) throws -> ClientStatus {
        guard let client = try ClientAdministration(plane.node).statuses(of: [clientID]).first else {
            throw notFound(clientID, plane)
        }
        return client
    }

    private static func notFound(_ clientID: String, _ plane: ControlPlane) -> ControlError {
        let others = plane.node.otherNodes(withClient: clientID).sorted()
        guard !others.isEmpty else { return ControlError(.notFound, "Not Found.") }
        return ControlError(
            .notFound, "Not Found.\nNext: the client is on \(others.joined(separator: ", ")); add --all-nodes")
    }
}

extension ClientOperations.Query: WindowedQuery {}
extension ClientOperations.SubscriptionQuery: WindowedQuery {}

extension ControlPlane {
    /// Runs an operation on the node that has the client's session.
    package func run<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, as caller: Caller,
        atClient clientID: String
    ) throws(ControlError) -> Response {
        let others = node.otherNodes(withClient: clientID).filter { $0 != node.name }.sorted()
        guard !others.isEmpty else { return try run(operation, request, as: caller) }
        var failure: ControlError?
        // While a session migrates, two nodes may be listed.
        for name in others + [node.name] {
            do throws(ControlError) { return try run(operation, request, as: caller, on: name) } catch {
                guard error.kind == .notFound || error.kind == .unavailable else { throw error }
                if failure?.kind != .unavailable { failure = error }
            }
        }
        throw failure ?? ControlError(.notFound, "Not Found.")
    }
}
