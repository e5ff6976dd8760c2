package import Buffers
package import RuleEngine

/// Names the Sparkplug aliases of tailed and retained messages, for display. Confined to one thread.
package final class CurrentBirths {
    private let cache: BirthCache
    private let key = OutputBuffer()

    package init(_ node: BrokerNode) { cache = BirthCache(store: node.retained) }

    /// - Parameter receivedAt: of the message, in milliseconds since 1970. A later birth names nothing.
    /// - Returns: the column `sparkplug_metrics`, valid until the next call. A malformed payload has none.
    package func definitions(of payload: Bytes, topic: String, receivedAt: Int64, in arena: Arena) -> Value {
        key.removeAll()
        withBytes(topic) { topic in
            guard let topic = SparkplugTopic(topic), !topic.isBirth else { return }
            BirthRecord.appendTopic(for: topic, source: Bytes(start: nil, count: 0), to: key)
        }
        guard !key.isEmpty, let birth = cache.birth(at: key.bytes, notAfter: receivedAt, scratch: arena) else {
            return .undefined
        }
        return (try? SparkplugResolution(of: payload, birth: birth, in: arena).definitions) ?? .undefined
    }
}
