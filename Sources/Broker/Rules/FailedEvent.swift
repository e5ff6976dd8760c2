import Buffers
import Dispatcher
import MQTTCodec
import RowQueue
import RuleEngine

// A rule's dead letter is a `DeadLetter` whose frame has the topic as its target, the payload as its body, and the
// message's id as its origin. The frame's header lines hold the rest of the event, in little-endian fields:
//
//     version · QoS · hops · is of the state · is keyed · sender · publishing rule · columns (name, value) · number of present columns ·
//     has rows · [action · keys of the rule's actions · row numbers · row count · result] · is reply authorized
//
// The column `payload` has no value of its own. A dead letter of version 0.3 lacks the last field.

/// An event that a rule has failed on, read from its dead letter, which must outlive it. Confined to one thread. [ADR-0043]
final class FailedEvent: EventColumns {
    enum RowSource {
        /// The statement has selected this many rows of the event, and selects them again in a replay.
        case selected(count: Int)
        /// The row is a result of the rule's state.
        case result(Value)
    }

    /// The rows that one action has failed on, while the rule's other actions have got theirs.
    struct Rows {
        let action: Int
        /// The keys of all actions of the rule at that time.
        let among: [ActionKey]
        let numbers: [Int]
        let source: RowSource

        var key: ActionKey { among[action] }
    }

    fileprivate static let version: UInt8 = 1

    let present: [Column]
    /// Its delivery id makes the rows of each replay have the same ids.
    let record: RowEvent
    let message: MessageView
    let kind: EventKind
    /// Nil if the statement has failed.
    let rows: Rows?
    private let values: [Column: Value]
    /// Owns what `message` refers to.
    private let publisher: Publisher?

    /// Nil if the frame is damaged, or of a later version.
    /// - Parameter arena: holds the values for the lifetime of this object.
    init?(_ frame: RowFrame, now: Int64, in arena: Arena) {
        var input = StoredReader(frame.headers)
        guard input.byte() == Self.version else { return nil }
        var traits = MessageTraits(
            receivedAt: frame.eventMilliseconds, publisherID: 0, qos: input.byte(), isRetained: false)
        traits.hops = input.byte()
        kind = input.flag() ? .result : .message
        let isKeyed = input.flag()
        var record = RowEvent(timestamp: now, clientID: input.counted(), topic: frame.target)
        record.isKeyed = isKeyed
        record.messageID = frame.messageID
        record.isDeadLetter = traits.hops == MessageTraits.deadLetterHops
        record.deliveryID = frame.id
        let ruleID = input.text()
        publisher =
            ruleID.isEmpty
            ? nil : Publisher(clientID: ruleID, username: nil, peerHost: "", peerName: "", ruleID: ruleID)
        let columns = input.list { input in
            let column = Column(input.text())
            return (column, column == .payload ? .string(frame.body) : Self.value(&input, arena))
        }
        present = columns.prefix(Int(input.integer(UInt32.self))).map(\.0)
        values = Dictionary(columns) { first, _ in first }
        rows = input.flag() ? Self.rows(&input, arena) : nil
        traits.isReplyAuthorized = !input.isAtEnd && input.flag()
        guard !input.hasFailed else { return nil }
        record.messageTime = Self.messageTime(among: values, failedAt: frame.eventMilliseconds)
        record.traceContext = Self.traceContext(values[.pubProps] ?? .undefined, arena)
        self.record = record
        message = MessageView(
            topic: isKeyed ? Bytes(start: nil, count: 0) : frame.target, properties: Bytes(start: nil, count: 0),
            payload: frame.body, traits: traits, id: MessageID(high: frame.messageID.high, low: frame.messageID.low),
            publisher: publisher)
    }

    func value(of column: Column, in context: EvaluationContext) -> Value { values[column] ?? .undefined }

    /// The id of the source that the message came from; nil for a published one.
    var source: String? {
        let name = values[.event].map { String(decoding: $0.bytes, as: UTF8.self) } ?? ""
        return name.hasPrefix(RuleTopic.sourcePrefix) ? String(name.dropFirst(RuleTopic.sourcePrefix.count)) : nil
    }

    /// Encodes the user properties again, as the message had them.
    private static func traceContext(_ properties: Value, _ arena: Arena) -> TraceContext? {
        let pairs = properties.member(Value.string("User-Property-Pairs").bytes)
        guard pairs.kind == .array else { return nil }
        let encoded = OutputBuffer()
        for pair in pairs.elements {
            let texts = [Value.string("key"), .string("value")].map { pair.member($0.bytes) }
            guard texts.allSatisfy({ $0.isText && $0.bytes.count <= UInt16.max }) else { continue }
            encoded.append(PropertyIdentifier.userProperty.rawValue)
            for text in texts {
                encoded.append(bigEndian: UInt16(text.bytes.count))
                encoded.append(text.bytes)
            }
        }
        return (try? arena.string(copying: encoded.bytes)).flatMap { TraceContext(properties: $0.bytes) }
    }

    /// The event may have failed in a replay, long after its message.
    private static func messageTime(among values: [Column: Value], failedAt: Int64) -> MessageTime {
        func time(_ column: Column) -> Int64? {
            values[column].flatMap { $0.kind == .integer ? Int64($0.integer) : nil }
        }
        let timestamp = time(.timestamp) ?? failedAt
        return MessageTime(
            time(.publishReceivedAt) ?? time(SourceEvent.receivedAt) ?? timestamp, timestampColumn: timestamp)
    }

    private static func value(_ input: inout StoredReader, _ arena: Arena) -> Value {
        guard let value = try? ValueCodec.read(&input, in: arena) else {
            input.hasFailed = true
            return .undefined
        }
        return value
    }

    private static func rows(_ input: inout StoredReader, _ arena: Arena) -> Rows {
        let action = Int(input.integer(UInt32.self))
        let keys = input.list { ActionKey(&$0) }
        let numbers = input.list { Int($0.integer(UInt32.self)) }
        let count = Int(input.integer(UInt32.self))
        if action >= keys.count || count > 0 && numbers.contains(where: { $0 >= count }) { input.hasFailed = true }
        return Rows(
            action: action, among: keys, numbers: numbers,
            source: count > 0 ? .selected(count: count) : .result(value(&input, arena)))
    }
}

/// Makes the dead letters that ``FailedEvent`` reads. Confined to its shard.
final class FailedEventEncoder {
    /// The evaluation's own memory may be exhausted, and other rules still use it.
    private let context: EvaluationContext

    init(node: String) { context = EvaluationContext(node: node) }

    func letter(
        _ id: DeliveryID, of event: any EventColumns, _ kind: EventKind, _ record: RowEvent, _ message: MessageView,
        _ rows: FailedEvent.Rows?, rule: InstalledRule, cause: String
    ) throws(EvaluationError) -> DeadLetter {
        context.arena.reset()
        context.nowNanoseconds = record.timestamp * 1_000_000
        let output = OutputBuffer(capacity: 1024 + message.payload.count)
        output.reserve(RowHeader.size)
        output.advance(RowHeader.size)
        output.append(record.topic)
        output.append(FailedEvent.version)
        output.append(message.traits.qos)
        output.append(message.traits.hops)
        output.append(flag: kind == .result)
        output.append(flag: record.isKeyed)
        output.append(counted: record.clientID)
        output.append(counted: message.traits.hops > 0 ? message.publisher.map { $0.ruleID ?? $0.clientID } ?? "" : "")
        try appendColumns(of: event, to: output)
        output.append(flag: rows != nil)
        if let rows { append(rows, to: output) }
        output.append(flag: message.isReplyAuthorizedForCopy)
        var header = RowHeader(
            targetLength: record.topic.count, headersLength: output.count - RowHeader.size - record.topic.count,
            bodyLength: message.payload.count, orderKey: 0, eventMilliseconds: record.timestamp, id: id, use: 0)
        header.flags = .hasOrigin
        output.append(message.payload)
        output.append(bigEndian: record.messageID.high)
        output.append(bigEndian: record.messageID.low)
        let trace = record.archives == 0 ? nil : RowTrace(messageID: record.messageID, archives: record.archives)
        output.endFrame(at: 0, header, trace: trace)
        var letter = DeadLetter(
            withExtendedLifetime(output) { Array(output.bytes) }, sink: DeadLetter.sink(ofRule: rule.id), key: nil,
            ruleID: rule.id, cause: cause, time: record.timestamp)
        letter.request = kind == .result ? try preview(ofState: event, rows) : preview(message, record)
        return letter
    }

    /// A republish reads `flags` and `pub_props` even where `SELECT *` leaves them out.
    private func appendColumns(of event: any EventColumns, to output: OutputBuffer) throws(EvaluationError) {
        let present = event.present
        let columns = present + [.flags, .pubProps].filter { !present.contains($0) }
        output.append(littleEndian: UInt32(columns.count))
        for column in columns {
            output.append(counted: column.nameBytes)
            if column != .payload { ValueCodec.append(try event.value(of: column, in: context), to: output) }
        }
        output.append(littleEndian: UInt32(present.count))
    }

    private func append(_ rows: FailedEvent.Rows, to output: OutputBuffer) {
        output.append(littleEndian: UInt32(rows.action))
        output.append(list: rows.among) { $0.append(to: output) }
        output.append(list: rows.numbers) { output.append(littleEndian: UInt32($0)) }
        switch rows.source {
        case .selected(let count): output.append(littleEndian: UInt32(count))
        case .result(let row):
            output.append(littleEndian: 0 as UInt32)
            ValueCodec.append(row, to: output)
        }
    }

    // MARK: What `dlq show` prints

    private func preview(_ message: MessageView, _ record: RowEvent) -> RequestPreview {
        RequestPreview(
            method: "PUBLISH", url: String(decoding: message.topic, as: UTF8.self),
            headers: [
                ("clientid", String(decoding: record.clientID, as: UTF8.self)), ("qos", "\(message.traits.qos)"),
            ],
            body: Array(message.payload))
    }

    /// The row of a result, or the key and the values that the state has failed on. One that JSON cannot hold has no body.
    private func preview(ofState event: any EventColumns, _ rows: FailedEvent.Rows?) throws(EvaluationError)
        -> RequestPreview
    {
        var members: [Member] = []
        for column in event.present {
            members.append(Member(key: column.nameBytes, value: try event.value(of: column, in: context)))
        }
        let shown = if case .result(let row) = rows?.source { row } else { try context.arena.object(members) }
        let json = OutputBuffer()
        let isEncoded = (try? JSON.append(shown, to: json, marksText: true)) != nil
        return RequestPreview(method: "STATE", body: isEncoded ? Array(json.bytes) : nil)
    }
}
