import ConfigSchema
import Dispatcher
import Logging
import NodeConfig
import RuleEngine

/// Logs each limit that is too low for the row of a message that the node accepts.
struct RowSizeCheck {
    private let maxPacketSize: Int
    private let logger: Logger

    init(maxPacketSize: Int, logger: Logger) {
        self.maxPacketSize = maxPacketSize
        self.logger = logger
    }

    var largestRowBytes: Int {
        min(EvaluationLimits.largestRow(ofMessage: maxPacketSize), EvaluationLimits.maxRowBytes)
    }

    /// The limits of the node's configuration.
    func check(_ deadLetters: DeadLetterSettings) {
        if maxPacketSize > EvaluationLimits.maxMessageBytes {
            logger.warning(
                "mqtt.max_packet_size allows messages whose rows exceed the size limit of rules and the archive. Such rows fail; lower it to prevent that.",
                metadata: [
                    "limit.row": "\(ByteSize(bytes: EvaluationLimits.maxRowBytes))",
                    "limit.next": "set mqtt.max_packet_size to \(ByteSize(bytes: EvaluationLimits.maxMessageBytes))",
                ])
        }
        check(deadLetters.maxBytes ?? .max, key: "rules.dead_letters.max_bytes", [:])
        if let limit = deadLetters.maxBytesPerRule, limit > 0 {
            check(limit, holds: maxPacketSize, key: "rules.dead_letters.max_bytes_per_rule", [:])
        }
    }

    /// The buffers of the actions that are new or changed.
    func check(_ plan: SinkPlan, after earlier: SinkPlan?) {
        let known = Set((earlier?.entries ?? []).compactMap { $0.action?.content.hash })
        for entry in plan.entries where entry.identity.isEnabled {
            guard let action = entry.action, !known.contains(action.content.hash),
                case .success(let definition) = entry.definition, definition.worker.onFull.drops
            else { continue }
            check(definition.worker.maxBytes, key: "buffer.max_bytes", ["sink.name": "\(action.id)"])
        }
    }

    private func check(_ limit: Int, holds size: Int? = nil, key: String, _ metadata: Logger.Metadata) {
        let size = size ?? largestRowBytes
        guard limit < size else { return }
        let needed = ByteSize.megabytes((size - 1) >> 20 + 1)
        var metadata = metadata
        metadata["limit.next"] = "raise \(key) from \(ByteSize(bytes: limit)) to \(needed)"
        logger.warning(
            "A limit is too low for the largest message that mqtt.max_packet_size allows; its row may be dropped.",
            metadata: metadata)
    }
}
