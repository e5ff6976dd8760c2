package import Buffers
import RuleEngine

/// What the actions of a rule with only filters need of the message that a row was selected from. It travels in the row's
/// ``InputSource``, so that they act as they would without the filters. The bytes are borrowed.
///
///     is publish · id · received at · is reply authorized · mountpoint · properties · echoes · columns
package struct FilteredMessage {
    /// The columns that a republish and functions such as `qos()` read, and that the source does not have.
    private static let storedColumns: [Column] = [.qos, .event, .id, .username, .peerhost, .payload]

    /// False for an event, also one about a message.
    package var isPublish = false
    package var id = (high: 0 as UInt64, low: 0 as UInt64)
    /// Milliseconds since 1970.
    package var receivedAt: Int64 = 0
    package var isReplyAuthorized = false
    /// The mountpoint of the client that published the message.
    package var mountpoint = Bytes(start: nil, count: 0)
    /// Encoded as in a PUBLISH.
    package var properties = Bytes(start: nil, count: 0)
    /// The ids of the actions that would return the message to the broker that it came from, each counted.
    package var echoes = Bytes(start: nil, count: 0)
    /// Whether an action has a `reply`, which reads `pub_props`. It is not stored.
    package var isAnswered = false
    private var columns = Bytes(start: nil, count: 0)

    package init() {}

    init?(_ bytes: Bytes) {
        var input = StoredReader(bytes)
        isPublish = input.flag()
        id = (input.integer(), input.integer())
        receivedAt = input.integer()
        isReplyAuthorized = input.flag()
        mountpoint = ValueCodec.text(&input)
        properties = ValueCodec.text(&input)
        echoes = ValueCodec.text(&input)
        guard !input.hasFailed else { return nil }
        columns = input.rest
    }

    /// - Parameter hasAllColumns: false stores only the QoS of a publish.
    func append(
        _ event: any EventColumns, hasAllColumns: Bool, in context: EvaluationContext, to output: OutputBuffer
    ) throws(EvaluationError) {
        output.append(flag: isPublish)
        output.append(littleEndian: id.high)
        output.append(littleEndian: id.low)
        output.append(littleEndian: receivedAt)
        output.append(flag: isReplyAuthorized)
        ValueCodec.append(text: mountpoint, to: output)
        ValueCodec.append(text: properties, to: output)
        ValueCodec.append(text: echoes, to: output)
        for column in Self.storedColumns.prefix(hasAllColumns ? Int.max : isPublish ? 1 : 0) {
            ValueCodec.append(try event.value(of: column, in: context), to: output)
        }
    }

    func value(of column: Column, in arena: Arena) throws(EvaluationError) -> Value {
        var input = StoredReader(columns)
        for stored in Self.storedColumns where !input.isAtEnd {
            let bytes = ValueCodec.skip(&input)
            if stored == column { return try ValueCodec.value(bytes, in: arena) }
        }
        return .undefined
    }
}
