import Buffers
package import RowQueue
import RuleEngine

/// Where a frame holds the row that it was rendered from.
package enum RowStorage: UInt8, Sendable {
    /// Nowhere; the frame has no origin.
    case none
    /// The body is the row as JSON.
    case body
    /// In the origin, in Erlang's term format, which keeps binary values intact.
    case copy

    /// Where this frame has its row.
    package init(of frame: RowFrame) { self = RowOrigin(frame).storage }

    func decode(_ row: Bytes, in arena: Arena) throws(EvaluationError) -> Value? {
        arena.admit(inputBytes: row.count)
        return switch self {
        case .none: nil
        case .body: try JSON.decode(row, in: arena)
        case .copy: try ErlangTerm.decode(row, in: arena, marksBytes: true)
        }
    }
}

/// What it takes to render a row again, for a changed action or for another one. It follows the frame's body:
///
///     message id (16) · row length (4) · row storage (1) · undefined as null (1) · payload encoding (1) ·
///     is dead letter (1) · row · requeue time (8) · hash of the client id (8) · hash of the topic (8) ·
///     [1 · length (4, little-endian) · reply request] · [3 · nanosecond (4, little-endian)] ·
///     [4 · message's time (8, little-endian) · column `timestamp` (8, little-endian)] ·
///     [5 · length (4, little-endian) · field list outputs] · [2 · length (4, little-endian) · payload marks] ·
///     [6 · length (4, little-endian) · traceparent · length (4, little-endian) · tracestate]
///
/// A frame of version 0.2 ends after the row or the requeue time. Version 0.3 ignores the parts in brackets, and 0.4
/// the last of them.
struct RowOrigin {
    var messageID = SourceMessageID.none
    var storage = RowStorage.none
    var undefinedAs = JSON.UndefinedEncoding.text
    var payloadEncoding = PayloadEncoding.auto
    /// The row was forwarded as a dead letter. It is not forwarded again, so forwarding cannot loop.
    var isDeadLetter = false
    /// When a dead letter or a replayed result was queued, in milliseconds since 1970. Its age counts from then.
    var requeuedAt: Int64?
    var keys: (client: UInt64, topic: UInt64)?
    /// See ``RowEvent/replyRequest``.
    private(set) var replyRequest = Bytes(start: nil, count: 0)
    /// See ``NanosecondRenderer``; nil for the rows of other renderers.
    var nanosecond: UInt32?
    /// Nil if it is the frame's time. The rows of all renderers have it, since a dead letter may go to another action.
    private(set) var messageTime: MessageTime?
    private(set) var traceContext: TraceContext?
    /// Stored apart, at the frame's end, and also without an origin.
    var trace: RowTrace?
    private(set) var row = Bytes(start: nil, count: 0)
    /// See ``FieldListOutputs``.
    private(set) var fieldLists = Bytes(start: nil, count: 0)
    /// See ``PayloadMarks``.
    private(set) var payloadMarks = Bytes(start: nil, count: 0)

    private static let size = 24
    /// The stored number of each encoding. Append only.
    private static let encodings: [PayloadEncoding] = [.utf8, .auto, .base64, .hex, .decoded]

    init(_ event: RowEvent) {
        messageID = event.messageID
        isDeadLetter = event.isDeadLetter
        replyRequest = event.replyRequest
        traceContext = event.traceContext
        if event.queuedAt != 0 { requeuedAt = event.queuedAt }
        if event.messageTime != MessageTime(event.timestamp) { messageTime = event.messageTime }
        if event.archives != 0 { trace = RowTrace(messageID: event.messageID, archives: event.archives) }
        keys =
            event.stateKey.isEmpty
            ? (stableHash(event.clientID), stableHash(event.topic))
            : (stableHash(event.stateKey), stableHash(event.stateKey))
    }

    /// The defaults for a frame without an origin. Borrows from the frame.
    init(_ frame: RowFrame) {
        trace = frame.trace
        let bytes = Bytes(rebasing: frame.origin.dropLast(trace == nil ? 0 : MemoryLayout<RowTrace>.size))
        guard bytes.count >= Self.size else { return }
        func number(at offset: Int) -> UInt64 { bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian }
        messageID = frame.messageID
        let length = Int(bytes.loadUnaligned(fromByteOffset: 16, as: UInt32.self).bigEndian)
        storage = RowStorage(rawValue: bytes[20]) ?? .none
        undefinedAs = bytes[21] == 1 ? .null : .text
        payloadEncoding = Int(bytes[22]) < Self.encodings.count ? Self.encodings[Int(bytes[22])] : .utf8
        isDeadLetter = bytes[23] == 1
        row = storage == .body ? frame.body : Bytes(rebasing: bytes.dropFirst(Self.size).prefix(length))
        let end = Self.size + length
        if bytes.count >= end + 8, number(at: end) != 0 { requeuedAt = Int64(bitPattern: number(at: end)) }
        if bytes.count >= end + 24 { keys = (number(at: end + 8), number(at: end + 16)) }
        // Padding is zero.
        guard bytes.count > end + 24 else { return }
        var rest = StoredReader(Bytes(rebasing: bytes[(end + 24)...]))
        var part = rest.byte()
        if part == 1 {
            replyRequest = rest.counted()
            part = rest.isAtEnd ? 0 : rest.byte()
        }
        if part == 3 {
            nanosecond = rest.integer(UInt32.self)
            part = rest.isAtEnd ? 0 : rest.byte()
        }
        if part == 4 {
            let milliseconds = rest.integer(Int64.self)
            messageTime = MessageTime(milliseconds, timestampColumn: rest.integer(Int64.self))
            part = rest.isAtEnd ? 0 : rest.byte()
        }
        if part == 5 {
            fieldLists = rest.counted()
            part = rest.isAtEnd ? 0 : rest.byte()
        }
        if part == 2 {
            payloadMarks = rest.counted()
            part = rest.isAtEnd ? 0 : rest.byte()
        }
        if part == 6 { traceContext = TraceContext(parent: rest.counted(), state: rest.counted()) }
    }

    /// Most origins are too short to have one, and need not be parsed.
    static func traceContext(of frame: RowFrame) -> TraceContext? {
        let bytes = frame.origin
        guard bytes.count >= size else { return nil }
        let rowLength = Int(bytes.loadUnaligned(fromByteOffset: 16, as: UInt32.self).bigEndian)
        return bytes.count - size - rowLength - 24 > TraceContext.minParentBytes ? RowOrigin(frame).traceContext : nil
    }

    /// - Parameters:
    ///   - row: nil for an empty copy, which no version decodes.
    ///   - arena: knows the row's payloads.
    func append(_ row: Value?, as storage: RowStorage, _ use: RuleUse, in arena: Arena, to output: OutputBuffer)
        throws(EvaluationError)
    {
        let mark = output.count
        output.append(bigEndian: messageID.high)
        output.append(bigEndian: messageID.low)
        output.append(bigEndian: UInt32(0))
        output.append(storage.rawValue)
        output.append(UInt8(use.undefinedAs == .null ? 1 : 0))
        // A row is stored as its body only with `utf8` or `auto`, which never encode it a second time.
        output.append(UInt8(Self.encodings.firstIndex(of: use.payloadEncoding) ?? 0))
        output.append(UInt8(isDeadLetter ? 1 : 0))
        if storage == .copy, let row {
            try ErlangTerm.append(row, to: output, marksBytes: true)
            let length = UInt32(output.count - mark - Self.size)
            (output.start + output.head + mark + 16).storeBytes(of: length.bigEndian, as: UInt32.self)
        }
        output.append(bigEndian: UInt64(bitPattern: requeuedAt ?? 0))
        guard let keys else { return }
        output.append(bigEndian: keys.client)
        output.append(bigEndian: keys.topic)
        if !replyRequest.isEmpty {
            output.append(UInt8(1))
            output.append(counted: replyRequest)
        }
        if let nanosecond {
            output.append(UInt8(3))
            output.append(littleEndian: nanosecond)
        }
        if let messageTime {
            output.append(UInt8(4))
            output.append(littleEndian: messageTime.milliseconds)
            output.append(littleEndian: messageTime.timestampColumn)
        }
        if !use.fieldLists.stored.isEmpty {
            output.append(UInt8(5))
            output.append(counted: use.fieldLists.stored)
        }
        if arena.keepsBytes, storage == .copy, let row {
            output.append(UInt8(2))
            PayloadMarks.append(of: row, in: arena, to: output)
        }
        guard let traceContext else { return }
        output.append(UInt8(6))
        output.append(counted: traceContext.parent)
        output.append(littleEndian: UInt32(0))
        let stateStart = output.count
        traceContext.appendState(to: output)
        let length = UInt32(output.count - stateStart)
        (output.start + output.head + stateStart - 4).storeBytes(of: length.littleEndian, as: UInt32.self)
    }

    /// Also declares the row's payloads to the arena.
    /// - Returns: nil if the frame does not hold its row.
    func row(in arena: Arena, _ catalog: ActiveCatalog) throws(EvaluationError) -> Value? {
        guard let row = try storage.decode(row, in: arena) else { return nil }
        try PayloadMarks.declare(payloadMarks, of: row, in: arena) { catalog.current }
        return row
    }
}
