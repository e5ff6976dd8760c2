import Buffers
import Dispatcher
import MQTTCodec
import RuleEngine

/// The columns of a source's messages, read in place. Confined to its shard. [EMQX mqtt source]
final class SourceEvent: EventColumns {
    private static let columns = EventName.bridgeMessage.columns.map { Column($0) }
    private static let sparkplugColumns = columns + [.sparkplugMetrics]
    private static let (server, dup, retain) = (Column("server"), Column("dup"), Column("retain"))
    static let receivedAt = Column("message_received_at")

    var message: (packet: PublishView, id: MessageID)?
    var definitions = Value.undefined
    private let name = OutputBuffer(capacity: 64)
    private let server = OutputBuffer(capacity: 64)
    let receivedAt: Int64

    init(_ messages: SourceMessages, time: any TimeSource) {
        name.append(RuleTopic.sourcePrefix + messages.sourceID)
        server.append(messages.server)
        let age = messages.ageNanoseconds
        receivedAt = (time.read().wallNanoseconds - age) / 1_000_000
    }

    var present: [Column] { definitions.isUndefined ? Self.columns : Self.sparkplugColumns }
    /// Takes the place of a client id in the order of rows.
    var sender: Bytes { name.bytes }

    func value(of column: Column, in context: EvaluationContext) throws(EvaluationError) -> Value {
        guard let (packet, id) = message else { return .undefined }
        switch column {
        case .payload: return .string(packet.payload)
        case .topic: return .string(packet.topic)
        case .qos: return .integer(Int(packet.qos.rawValue))
        case .id: return try id.value(in: context.arena)
        case .event: return .atom(name.bytes)
        case .timestamp: return .integer(Int(context.nowNanoseconds / 1_000_000))
        case .node: return context.nodeValue
        case .pubProps:
            return try MessageProperties.value(of: packet.properties, set: .publish, from: .server, in: context.arena)
        case .sparkplugMetrics: return definitions
        case Self.server: return .string(server.bytes)
        case Self.dup: return .boolean(packet.isDuplicate)
        case Self.retain: return .boolean(packet.isRetained)
        case Self.receivedAt: return .integer(Int(receivedAt))
        default: return .undefined
        }
    }
}
