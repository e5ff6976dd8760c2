import Buffers
import Broker
import Topics

/// All conditions must hold. Times are milliseconds since 1970; `like…` matches a part of the text.
package struct ClientFilter: ControlMessage {
    package var clientids: [String]?
    package var likeClientid: String?
    package var usernames: [String]?
    package var likeUsername: String?
    package var ipAddress: String?
    package var connected: Bool?
    package var cleanStart: Bool?
    package var protoVer: Int?
    package var createdSince: Int?
    package var createdUntil: Int?
    package var connectedSince: Int?
    package var connectedUntil: Int?
    package var health: Health.State?

    package init(
        clientids: [String]? = nil, likeClientid: String? = nil, usernames: [String]? = nil,
        likeUsername: String? = nil, ipAddress: String? = nil, connected: Bool? = nil, cleanStart: Bool? = nil,
        protoVer: Int? = nil, createdSince: Int? = nil, createdUntil: Int? = nil, connectedSince: Int? = nil,
        connectedUntil: Int? = nil, health: Health.State? = nil
    ) {
        self.clientids = clientids
        self.likeClientid = likeClientid
        self.usernames = usernames
        self.likeUsername = likeUsername
        self.ipAddress = ipAddress
        self.connected = connected
        self.cleanStart = cleanStart
        self.protoVer = protoVer
        self.createdSince = createdSince
        self.createdUntil = createdUntil
        self.connectedSince = connectedSince
        self.connectedUntil = connectedUntil
        self.health = health
    }

    /// Whether the client's id alone decides.
    fileprivate var needsNoSession: Bool {
        let conditions: [Any?] = [
            usernames, likeUsername, ipAddress, connected, cleanStart, protoVer, createdSince, createdUntil,
            connectedSince, connectedUntil, health,
        ]
        return conditions.allSatisfy { $0 == nil }
    }

    fileprivate func matches(_ client: ClientStatus) -> Bool {
        func isWithin(_ time: Int64?, _ since: Int?, _ until: Int?) -> Bool {
            since == nil && until == nil || time.map { $0 >= since ?? .min && $0 <= until ?? .max } == true
        }
        if let health, Health.reason(ofSubscriber: client.subscriber).state != health { return false }
        return usernames.map { client.username.map($0.contains) == true } ?? true
            && likeUsername.map { client.username?.hasSubstring($0) == true } ?? true
            && (ipAddress ?? client.peerHost) == client.peerHost
            && (connected ?? client.isConnected) == client.isConnected
            && (cleanStart ?? client.cleanStart) == client.cleanStart
            && (protoVer ?? client.protocolVersion) == client.protocolVersion
            && isWithin(client.createdAt, createdSince, createdUntil)
            && isWithin(client.connectedAt, connectedSince, connectedUntil)
    }
}

package struct SubscriptionFilter: ControlMessage {
    package var clientid: String?
    /// The filter, with or without its `$share/group/`.
    package var topic: String?
    /// A topic that the filter matches.
    package var matchTopic: String?
    package var shareGroup: String?
    package var qos: Int?

    package init(
        clientid: String? = nil, topic: String? = nil, matchTopic: String? = nil, shareGroup: String? = nil,
        qos: Int? = nil
    ) {
        self.clientid = clientid
        self.topic = topic
        self.matchTopic = matchTopic
        self.shareGroup = shareGroup
        self.qos = qos
    }

    fileprivate func matches(_ subscription: SubscriptionStatus) -> Bool {
        let shared = SharedFilter(subscription.filter)
        let plain = shared?.filter ?? ExclusiveFilter.inner(subscription.filter) ?? subscription.filter
        return topic.map { $0 == subscription.filter || $0 == plain } ?? true
            && (qos ?? subscription.qos) == subscription.qos
            && shareGroup.map { $0 == shared?.group } ?? true && matchTopic.map { plain.matches(topic: $0) } ?? true
    }
}

/// Searches one node's sessions, a small batch at a time.
struct ClientSearch {
    private let clients: ClientAdministration
    private let node: String
    private let window: Window

    init(_ node: BrokerNode, _ window: Window) throws(ControlError) {
        try window.validate()
        clients = ClientAdministration(node)
        self.node = node.name
        self.window = window
    }

    /// The cursor's key on this node; empty if the whole node comes after the cursor.
    private var cursor: [String] { window.after?.first == node ? Array(window.after?.dropFirst() ?? []) : [] }

    func clients(_ filter: ClientFilter) throws(ShardTimeout) -> Page<ClientRecord> {
        let after = cursor.first
        let ids = ids(filter.clientids).filter { id in
            after?.precedesInBytes(id) ?? true && filter.likeClientid.map(id.contains) ?? true
        }
        var builder = PageBuilder<ClientRecord>(window)
        guard !filter.needsNoSession || filter.clientids != nil else {
            var records: [ClientRecord] = []
            try scan(ids.dropFirst(window.offset).prefix(window.limit)) { client in
                records.append(ClientRecord(client, node: node))
                return true
            }
            return Page(data: records, count: ids.count)
        }
        try scan(ids[...]) { client in
            if filter.matches(client) { builder.add(ClientRecord(client, node: node)) }
            return !builder.isComplete
        }
        return builder.page
    }

    func subscriptions(_ filter: SubscriptionFilter) throws(ShardTimeout) -> Page<SubscriptionRecord> {
        let cursor = cursor
        var builder = PageBuilder<SubscriptionRecord>(window)
        let ids = ids(filter.clientid.map { [$0] }).drop { id in cursor.first.map(id.precedesInBytes) ?? false }
        try scan(ids) { client in
            let after = cursor.count == 2 && !cursor[0].precedesInBytes(client.clientID) ? cursor[1] : nil
            for subscription in client.subscriptions
            where after?.precedesInBytes(subscription.filter) ?? true && filter.matches(subscription) {
                builder.add(SubscriptionRecord(subscription, of: client.clientID, node: node))
            }
            return !builder.isComplete
        }
        return builder.page
    }

    private func ids(_ named: [String]?) -> [String] {
        named.map { Set($0.map(ByteString.init)).map(\.text).sorted { $0.precedesInBytes($1) } } ?? clients.clientIDs
    }

    /// - Parameter body: returns whether to continue.
    private func scan(_ ids: ArraySlice<String>, _ body: (ClientStatus) -> Bool) throws(ShardTimeout) {
        var rest = ids
        while !rest.isEmpty {
            let batch = rest.prefix(ClientAdministration.batchSize)
            rest = rest.dropFirst(batch.count)
            for client in try clients.statuses(of: Array(batch)) { guard body(client) else { return } }
        }
    }
}

extension String {
    /// Whether this topic filter matches a topic.
    package func matches(topic: String) -> Bool {
        withBytes(self) { filter in withBytes(topic) { TopicSyntax.matches(filter: filter, topic: $0) } }
    }
}
