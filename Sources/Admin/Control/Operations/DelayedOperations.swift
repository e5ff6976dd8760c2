import Broker
import Buffers
import ConfigSchema
import FoundationEssentials
import Topics

/// The delayed messages of the whole cluster. Each is on one node.
package enum DelayedOperations {
    package typealias Delayed = MessageOperations.Delayed

    package struct Query: ControlMessage {
        /// Of the topic that the message will be published to.
        package var filter: String?
        package var offset: Int
        package var limit: Int

        package init(filter: String?, offset: Int, limit: Int) {
            self.filter = filter
            self.offset = offset
            self.limit = limit
        }
    }

    static let all: [any AnyControlOperation] = [page, pageHere, show]

    /// Soonest first. Every node sends all its messages up to the page's end, which is therefore bounded.
    package static let page = ControlOperation<Query, Page<Delayed>>.query("delayed.page") { plane, caller, query in
        try validate(query)
        let beginning = Query(filter: query.filter, offset: 0, limit: query.offset + query.limit)
        let gathered = try plane.gather(pageHere, beginning, as: caller).requiringAnswer()
        // The times are in one format, which sorts as text.
        let merged = gathered.values.flatMap(\.data).sorted { ($0.expectedAt, $0.msgid) < ($1.expectedAt, $1.msgid) }
        return Page(
            data: Array(merged.dropFirst(query.offset).prefix(query.limit)),
            count: gathered.values.reduce(0) { $0 + $1.count }, missingNodes: gathered.missingNodes)
    }.unredacted

    private static let pageHere = ControlOperation<Query, Page<Delayed>>.query("delayed.page-here") { plane, _, query in
        try validate(query)
        let matching = plane.node.delayedMessages.filter { message in
            query.filter.map { matches(filter: $0, topic: message.topic) } ?? true
        }.sorted { ($0.expectedAt, $0.id) < ($1.expectedAt, $1.id) }
        let data = matching.dropFirst(query.offset).prefix(query.limit).map { Delayed($0, on: plane.node) }
        return Page(data: data, count: matching.count)
    }.unredacted

    /// One of this node's, with its payload.
    package static let show = ControlOperation<Target, Delayed>.query("delayed.show", .administer) {
        plane, caller, target in
        guard let message = plane.node.delayedMessage(id: target.id),
            let payload = plane.node.delayedPayload(id: target.id)
        else {
            throw ControlError(.notFound, "\(plane.nodeName) has no such delayed message; it may have become due")
        }
        var record = Delayed(message, on: plane.node)
        record.payload = Data(payload).base64EncodedString()
        record.payloadDecoded = plane.payloadViewer(for: caller)?.decoded(
            payload, topic: message.topic, receivedAt: message.publishedAt)
        return record
    }

    private static func validate(_ query: Query) throws(ControlError) {
        try Window(offset: query.offset, limit: query.limit).validate()
        guard query.offset + query.limit <= Window.maxLimit else {
            throw ControlError(
                .tooLarge,
                "only the first \(Window.maxLimit) delayed messages can be listed\nNext: narrow the topic filter")
        }
        guard let filter = query.filter, !withBytes(filter, TopicSyntax.isFilter) else { return }
        throw ControlError(.invalid, "\"\(filter.prefix(200))\" is not a valid topic filter")
    }

    private static func matches(filter: String, topic: String) -> Bool {
        withBytes(filter) { filter in withBytes(topic) { TopicSyntax.matches(filter: filter, topic: $0) } }
    }
}

extension MessageOperations.Delayed {
    init(_ message: DelayedStatus, on node: BrokerNode) {
        self.init(
            msgid: message.id, node: node.name, topic: message.topic, qos: message.qos, retain: message.isRetained,
            payloadBytes: message.payloadBytes, fromClientid: message.clientID, fromUsername: message.username,
            publishAt: Timestamp.rfc3339(milliseconds: message.publishedAt),
            expectedAt: Timestamp.rfc3339(milliseconds: message.expectedAt),
            delayedInterval: Int((message.expectedAt - message.publishedAt) / 1000),
            delayedRemaining: max(0, Int(message.expectedAt / 1000) - Int(node.runtime.unixSeconds)))
    }
}
