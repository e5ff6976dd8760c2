import Buffers
import ConfigSchema
import Mesh

/// The periodic values below `$SYS/brokers`. Confined to the ``Housekeeper``. [EMQX: $SYS]
final class SystemTopics {
    struct Value: Sendable {
        let topic: String
        let text: String
        var isRetained = false
    }

    private let prefix: String
    private let version: String
    private let heartbeatInterval: Int64
    private let messageInterval: Int64
    private let startedAt: Int64
    private var nextHeartbeat: Int64 = 0
    private var nextMessages: Int64 = 0

    /// The intervals are in milliseconds; 0 turns that part off.
    init(node: String, version: String, heartbeatInterval: Int64, messageInterval: Int64, startedAt: Int64) {
        prefix = "$SYS/brokers/\(node)/"
        self.version = version
        self.heartbeatInterval = heartbeatInterval
        self.messageInterval = messageInterval
        self.startedAt = startedAt
    }

    /// The values whose interval has passed.
    func due(at time: ClockReading, of node: BrokerNode) -> [Value] {
        var values: [Value] = []
        if heartbeatInterval > 0, time.now >= nextHeartbeat {
            nextHeartbeat = time.now + heartbeatInterval
            values.append(Value(topic: prefix + "uptime", text: String(time.now - startedAt)))
            values.append(Value(topic: prefix + "datetime", text: Timestamp.rfc3339(milliseconds: time.wall)))
        }
        guard messageInterval > 0, time.now >= nextMessages else { return values }
        nextMessages = time.now + messageInterval
        let nodes = [node.name] + (node.links?.mesh.peers.map(\.name.text) ?? [])
        values.append(Value(topic: "$SYS/brokers", text: nodes.sorted().joined(separator: ","), isRetained: true))
        values.append(Value(topic: prefix + "version", text: version, isRetained: true))
        values.append(Value(topic: prefix + "sysdescr", text: "Sluice", isRetained: true))
        return values + numbers(node.statistics, in: "stats/") + numbers(node.metrics, in: "metrics/")
    }

    private func numbers(_ numbers: [(name: String, value: Int)], in group: String) -> [Value] {
        numbers.map { name, value in
            Value(topic: prefix + group + String(name.map { $0 == "." ? "/" : $0 }), text: String(value))
        }
    }
}
