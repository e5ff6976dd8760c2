import Buffers
import RuleEngine

/// The 128-bit id of the MQTT message behind a row; zero for an event without a message.
package struct SourceMessageID: BitwiseCopyable, Sendable, Equatable {
    var high: UInt64
    var low: UInt64

    package static let none = SourceMessageID(high: 0, low: 0)

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// As the column `id` shows it.
    package var text: String? { self == .none ? nil : DeliveryID(high: high, low: low).text.uppercased() }
}

/// Where a record holds the row that it was rendered from.
package enum RowStorage: UInt8, Sendable {
    /// Nowhere; the record has no ``RecordOrigin``.
    case none
    /// The body is the row as JSON.
    case body
    /// After the origin, in Erlang's term format, which keeps binary values intact.
    case copy

    func decode(_ row: Bytes, in arena: Arena) throws(EvaluationError) -> Value? {
        switch self {
        case .none: nil
        case .body: try JSON.decode(row, in: arena)
        case .copy: try ErlangTerm.decode(row, in: arena)
        }
    }
}

/// What it takes to render a record again, for a changed action or for another one. It follows the record's body:
///
///     message id (16) · row length (4) · row storage (1) · undefined as null (1) · payload encoding (1) ·
///     is dead letter (1) · row · requeue time (8, optional)
struct RecordOrigin {
    var messageID = SourceMessageID.none
    var storage = RowStorage.none
    var undefinedAs = JSON.UndefinedEncoding.text
    var payloadEncoding = PayloadEncoding.utf8
    /// The row was forwarded as a dead letter. It is not forwarded again, so forwarding cannot loop.
    var isDeadLetter = false
    /// When a dead letter was queued again, in milliseconds since 1970. Its age counts from then.
    var requeuedAt: Int64?
    private(set) var row = Bytes(start: nil, count: 0)

    private static let size = 24
    /// The stored number of each encoding. Append only.
    private static let encodings: [PayloadEncoding] = [.utf8, .auto, .base64, .hex]

    static func append(
        _ row: Value, _ storage: RowStorage, _ use: RuleUse, _ event: RecordContext, to output: OutputBuffer
    ) throws(EvaluationError) {
        let mark = output.count
        output.append(bigEndian: event.messageID.high)
        output.append(bigEndian: event.messageID.low)
        output.append(bigEndian: UInt32(0))
        output.append(storage.rawValue)
        output.append(UInt8(use.undefinedAs == .null ? 1 : 0))
        // A body holds the payload already encoded.
        output.append(UInt8(storage == .copy ? encodings.firstIndex(of: use.payloadEncoding) ?? 0 : 0))
        output.append(UInt8(event.isDeadLetter ? 1 : 0))
        if storage == .copy {
            try ErlangTerm.append(row, to: output)
            let length = UInt32(output.count - mark - size)
            (output.start + output.head + mark + 16).storeBytes(of: length.bigEndian, as: UInt32.self)
        }
        if let time = event.requeuedAt { output.append(bigEndian: UInt64(bitPattern: time)) }
    }

    /// The defaults for a record without an origin. Borrows from the record.
    init(_ record: SinkRecord) {
        let bytes = record.trailer
        guard bytes.count >= Self.size else { return }
        messageID = SourceMessageID(
            high: bytes.loadUnaligned(as: UInt64.self).bigEndian,
            low: bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self).bigEndian)
        let length = Int(bytes.loadUnaligned(fromByteOffset: 16, as: UInt32.self).bigEndian)
        storage = RowStorage(rawValue: bytes[20]) ?? .none
        undefinedAs = bytes[21] == 1 ? .null : .text
        payloadEncoding = Int(bytes[22]) < Self.encodings.count ? Self.encodings[Int(bytes[22])] : .utf8
        isDeadLetter = bytes[23] == 1
        row = storage == .body ? record.body : Bytes(rebasing: bytes.dropFirst(Self.size).prefix(length))
        guard bytes.count >= Self.size + length + 8 else { return }
        let time = bytes.loadUnaligned(fromByteOffset: Self.size + length, as: Int64.self).bigEndian
        // Zeros are the frame's padding.
        requeuedAt = time == 0 ? nil : time
    }

    /// - Returns: nil if the record does not hold its row.
    func row(in arena: Arena) throws(EvaluationError) -> Value? { try storage.decode(row, in: arena) }
}
