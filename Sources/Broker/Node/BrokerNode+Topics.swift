import Buffers
import Glibc
import Listeners

/// What an operator asks of topics: who subscribes, and what is retained.
extension BrokerNode {
    /// A filter that somebody subscribes to, a shared one with its `$share/group/`, and the nodes where that is.
    package struct Route: Sendable {
        package let filter: String
        package let nodes: [String]
    }

    /// All filters, here and on the other nodes, sorted. Holds up subscribing for as long as it takes to copy them.
    package var routes: [Route] {
        router.routes.map { route in
            var names = (0..<64).compactMap { route.nodes >> UInt64($0) & 1 == 0 ? nil : links?.name(of: $0) }
            if route.isHere { names.append(name) }
            return Route(filter: route.filter, nodes: names.sorted())
        }.sorted { $0.filter < $1.filter }
    }

    package var retainedCount: Int { retained.count }

    /// All topics with a retained message, sorted.
    package var retainedTopics: [String] { retained.topics(now: runtime.read().wall).sorted() }

    /// The retained messages that match a filter, unsorted; those of `$SYS` only for a filter that begins so.
    package func retainedMessages(matching filter: String, withPayloads: Bool = false) -> [MessageStatus] {
        var messages: [MessageStatus] = []
        withBytes(filter) {
            retained.match($0, now: runtime.read().wall) {
                messages.append(MessageStatus($0, withPayload: withPayloads))
            }
        }
        return messages
    }

    /// Their topics, sorted.
    package func retainedTopics(matching filter: String) -> [String] {
        retainedMessages(matching: filter).map(\.topic).sorted()
    }

    /// Deletes what is retained there, on all nodes of a cluster, as an empty message would. Blocks; not for a shard's thread.
    /// - Returns: how many there were.
    package func deleteRetained(matching filter: String) throws(ShardTimeout) -> Int {
        let topics = retainedTopics(matching: filter)
        guard !topics.isEmpty else { return 0 }
        try changeStored { shard in
            guard shard.index == 0 else { return }
            for topic in topics { withBytes(topic) { _ = shard.retained.delete($0) } }
        }
        return topics.count
    }

    /// Has a listener take no more connections, and ends those it has; or take them again. Returns before that is done.
    /// - Returns: false when there is no such listener.
    package func setListening(_ isListening: Bool, _ id: String) -> Bool {
        guard let listener = listenerContexts.first(where: { $0.context.id == id })?.context, let acceptor else {
            return false
        }
        acceptor.setListening(isListening, listener)
        guard !isListening else { return true }
        for shard in shards {
            shard.execute { shard in
                for connection in shard.connections where connection.listener.id == id {
                    connection.close(reason: "server_shutdown", code: .serverShuttingDown)
                }
            }
        }
        return true
    }
}
