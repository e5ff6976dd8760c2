package import Buffers
package import RuleEngine

/// The message that an input stems from. The bytes are borrowed.
///
///     hops · is own · client · topic · [flags · properties · [message] · [appendix]]
///
/// Release 0.3.0 ignores the appendix, and takes two undefined values for none. Release 0.5.0 takes the message for an
/// appendix that it does not know.
package struct InputSource {
    /// An appendix's first byte.
    private enum Appendix: UInt8 {
        /// Of an input whose message is archived: a ``StateTrace``.
        case trace = 1
        /// Of a result: a ``StateNote``.
        case note
        /// A counted ``FilteredMessage``. One of the others may follow.
        case message
    }

    package var clientID = Bytes(start: nil, count: 0)
    package var topic = Bytes(start: nil, count: 0)
    /// How many rules have republished it.
    package var hops: UInt8 = 0
    /// Whether the rule that takes it has republished it.
    package var isOwn = false
    /// The columns `flags` and `pub_props` as ``ValueCodec`` writes them; empty unless an action needs them.
    var properties = Bytes(start: nil, count: 0)
    /// Set by the writer of an input whose message is archived. ``trace(in:)`` reads it.
    package var trace: StateTrace?
    /// Set by the writer of an input of a rule with only filters. ``StateResult/message`` reads it.
    package var message: FilteredMessage?

    package init() {}

    init(_ bytes: Bytes) {
        guard !bytes.isEmpty else { return }
        var input = StoredReader(bytes)
        hops = input.byte()
        isOwn = input.flag()
        clientID = ValueCodec.text(&input)
        topic = ValueCodec.text(&input)
        properties = input.rest
    }

    /// A stored source without its client and topic, as a window's row has it. Its hops still end a loop of rules.
    static func anonymous(_ source: Bytes, in arena: Arena) throws(EvaluationError) -> Bytes {
        guard source.count >= 2, source[0] > 0 else { return Bytes(start: nil, count: 0) }
        let bytes = try arena.bytes(count: 4)
        bytes.initializeMemory(as: UInt8.self, repeating: 0)
        bytes.copyMemory(from: Bytes(rebasing: source[..<2]))
        return Bytes(bytes)
    }

    /// The properties follow.
    @inline(__always)
    func append(to output: OutputBuffer) {
        output.append(hops)
        output.append(flag: isOwn)
        ValueCodec.append(text: clientID, to: output)
        ValueCodec.append(text: topic, to: output)
    }

    /// Appends the filtered message. Call it after the properties are written.
    func appendMessage(
        of event: any EventColumns, hasAllColumns: Bool, in context: EvaluationContext, to output: OutputBuffer
    ) throws(EvaluationError) {
        guard let message else { return }
        output.append(Appendix.message.rawValue)
        try output.appendCounted { () throws(EvaluationError) in
            try message.append(event, hasAllColumns: hasAllColumns, in: context, to: output)
        }
    }

    // MARK: Traces

    /// Nil unless the stored source is that of an archived message.
    @inline(__always)
    static func trace(in source: Bytes) -> StateTrace? {
        let size = 1 + StateTrace.storedBytes
        guard source.count > size, source[source.count - size] == Appendix.trace.rawValue,
            case var input = StoredReader(InputSource(source).appendix), input.byte() == Appendix.trace.rawValue
        else { return nil }
        return StateTrace(&input)
    }

    /// Ends a source.
    /// - Returns: the number of bytes.
    func appendTrace(afterProperties hasProperties: Bool, to output: OutputBuffer) -> Int {
        guard let trace else { return 0 }
        let start = output.count
        Self.begin(.trace, afterProperties: hasProperties, in: output)
        trace.append(to: output)
        return output.count - start
    }

    /// Appends a stored source with a note as its appendix.
    static func append(_ stored: Bytes, with note: StateNote, to output: OutputBuffer) {
        let source = InputSource(stored)
        source.append(to: output)
        output.append(Bytes(rebasing: source.properties.dropLast(source.appendix.count)))
        begin(.note, afterProperties: !source.properties.isEmpty, in: output)
        note.append(to: output)
    }

    fileprivate var note: StateNote? {
        guard !properties.isEmpty, case let appendix = appendix, appendix.first == Appendix.note.rawValue else {
            return nil
        }
        return StateNote(Bytes(rebasing: appendix.dropFirst()))
    }

    private var appendix: Bytes { tail.appendix }

    fileprivate var tail: (message: Bytes?, appendix: Bytes) {
        var input = StoredReader(properties)
        for _ in 0..<2 where !input.isAtEnd { _ = ValueCodec.skip(&input) }
        var message: Bytes?
        if !input.isAtEnd, input.rest.first == Appendix.message.rawValue {
            _ = input.byte()
            message = input.counted()
        }
        return input.hasFailed ? (nil, Bytes(start: nil, count: 0)) : (message, input.rest)
    }

    private static func begin(_ appendix: Appendix, afterProperties hasProperties: Bool, in output: OutputBuffer) {
        if !hasProperties { for _ in 0..<2 { ValueCodec.append(.undefined, to: output) } }
        output.append(appendix.rawValue)
    }
}

/// What a ``StateOperator`` is fed. The bytes are borrowed. Records are stored: their layout never changes.
package struct StateInput {
    package enum Kind: UInt8, Sendable {
        case event
        /// Time has passed.
        case tick
        /// A tick, and the time since the previous record was an outage.
        case resume
        /// The rule has ended: open windows are emitted, and all keys are forgotten.
        case close
    }

    package static let maxBytes = 64 * 1024

    package let kind: Kind
    /// Milliseconds since 1970, by the clock of the node that wrote it.
    package let time: Int64
    /// An ``InputSource``.
    var source = Bytes(start: nil, count: 0)
    /// As ``ValueCodec`` writes values, like the next.
    var key = Bytes(start: nil, count: 0)
    var values = Bytes(start: nil, count: 0)

    package init(_ kind: Kind, at time: Int64) {
        self.kind = kind
        self.time = time
    }

    /// Nil for bytes that are not a record.
    package init?(_ input: inout StoredReader) {
        guard let kind = Kind(rawValue: input.byte()) else { return nil }
        self.init(kind, at: input.integer())
        if kind == .event {
            source = input.counted()
            key = input.counted()
            values = input.counted()
        }
        guard !input.hasFailed, (0...StateClock.maxTime).contains(time) else { return nil }
    }

    /// An event's source, key and values follow, each counted.
    package func appendHead(to output: OutputBuffer) {
        output.append(kind.rawValue)
        output.append(littleEndian: time)
    }
}

/// A row that a ``StateOperator`` has made, or an input that it has rejected. The bytes are borrowed. Results are stored:
/// their layout never changes.
package struct StateResult {
    /// Milliseconds since 1970, by the rule's clock.
    package let time: Int64
    package let source: InputSource
    /// Equal for the results of one key.
    package let key: Bytes
    /// The row, or the values of the rejected input.
    let values: Bytes
    package let error: EvaluationError?

    /// Nil for bytes that are not a result.
    package init?(_ input: inout StoredReader) {
        time = input.integer()
        source = InputSource(ValueCodec.text(&input))
        key = ValueCodec.text(&input)
        values = input.counted()
        error = input.flag() ? .rejected(name: input.text(), reason: input.text()) : nil
        guard !input.hasFailed else { return nil }
    }

    static func append(
        at time: Int64, source: Bytes, key: Bytes, error: EvaluationError?, to output: OutputBuffer, values: () -> Void
    ) {
        output.append(littleEndian: time)
        ValueCodec.append(text: source, to: output)
        ValueCodec.append(text: key, to: output)
        output.appendCounted(values)
        output.append(flag: error != nil)
        guard let error else { return }
        output.append(counted: error.name)
        output.append(counted: error.explanation)
    }

    /// Nil unless it stems from an archived message.
    package var note: StateNote? { source.note }

    /// Nil unless its rule has only filters.
    package var message: FilteredMessage? { source.tail.message.flatMap { FilteredMessage($0) } }

    /// The key, or its text if it is one text. A key that is a client id or a topic thus hashes as that does.
    package var orderKey: Bytes {
        var input = StoredReader(key)
        guard input.byte() == Value.Kind.string.rawValue, case let text = ValueCodec.text(&input), input.isAtEnd else {
            return key
        }
        return text
    }

    /// Also declares the row's payloads to the arena.
    package func row(of rule: CompiledRule, in arena: Arena) throws(EvaluationError) -> Value {
        let row = try ValueCodec.value(values, in: arena)
        rule.rowPayloads?.declare(in: row, topic: source.topic, arena)
        return row
    }
}

/// The event that a result's actions and `on_error` see. Confined to one thread.
package final class ResultEvent: EventColumns {
    private static let keyColumn = Column("key")
    private static let valuesColumn = Column("values")

    package var result: StateResult?

    package init() {}

    package var present: [Column] { [.timestamp, .clientid, .topic, Self.keyColumn, Self.valuesColumn] }

    package func value(of column: Column, in context: EvaluationContext) throws(EvaluationError) -> Value {
        guard let result else { return .undefined }
        let arena = context.arena
        switch column {
        case .timestamp: return .integer(Int(result.time))
        case .clientid: return result.source.clientID.isEmpty ? .undefined : .string(result.source.clientID)
        case .topic: return result.source.topic.isEmpty ? .undefined : .string(result.source.topic)
        case .flags, .pubProps:
            var input = StoredReader(result.source.properties)
            guard !input.isAtEnd else { return .undefined }
            let flags = try ValueCodec.read(&input, in: arena)
            return column == .flags ? flags : try ValueCodec.read(&input, in: arena)
        case Self.keyColumn: return try Self.key(result.key, in: arena)
        case Self.valuesColumn: return try arena.array(try ValueCodec.values(result.values, in: arena))
        default: return try result.message?.value(of: column, in: arena) ?? .undefined
        }
    }

    /// A key of several values is an array.
    static func key(_ bytes: Bytes, in arena: Arena) throws(EvaluationError) -> Value {
        let values = try ValueCodec.values(bytes, in: arena)
        return values.count == 1 ? values[0] : try arena.array(values)
    }
}
