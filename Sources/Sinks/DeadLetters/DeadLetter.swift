import Buffers

/// A row that a sink could not deliver.
package struct DeadLetter: Sendable {
    /// The letters of replicated rows are numbered from here, equally on all cores.
    package static let firstReplicatedNumber: UInt64 = 1_000_000_000_000

    /// Follows from its position in its queue.
    package internal(set) var number: UInt64 = 0
    /// `http:alerts`.
    package let sink: String
    package let ruleID: String
    /// One of few values, for grouping: `HTTP 400`, `max_attempts`, `max_age`, `network_error`, `invalid_request`.
    package let cause: String
    /// Why the last attempt failed.
    package let reason: String
    package let attempts: Int
    /// When it became a dead letter, in milliseconds since 1970.
    package let time: Int64
    /// Of the last response.
    package let status: Int?
    package let location: String?
    package let response: String
    /// With secrets masked.
    package let request: RequestPreview
    /// The record's frame, for a replay.
    let frame: [UInt8]

    /// The row's `webhook-id`.
    package var deliveryID: String { withRecord { $0.id.text } }
    package var messageID: String? { withRecord { RecordOrigin($0).messageID.text } }

    /// Whether its row was in the cluster's log.
    var isReplicated: Bool { withRecord { $0.header.place.isReplicated } }

    func withRecord<Result>(_ body: (SinkRecord) -> Result) -> Result {
        frame.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { preconditionFailure("A frame has a header.") }
            return body(SinkRecord(start: start))
        }
    }
}

/// The stored form: a version byte, then fields of a 4-byte big-endian length and that many bytes. Numbers are decimal
/// text. The header names and values come last.
extension DeadLetter {
    private static let version: UInt8 = 1
    private static let fixedFields = 14

    func encode(to output: OutputBuffer) {
        // The body is stored once unless masking changed it.
        let isRecordBody = withRecord { record in request.body?.elementsEqual(record.body) ?? false }
        let bodyKind = request.body == nil ? "none" : isRecordBody ? "record" : "own"
        let texts = [
            sink, ruleID, cause, reason, "\(attempts)", "\(time)", status.map { "\($0)" } ?? "", location ?? "",
            response,
            request.method, request.url, bodyKind,
        ]
        let fields =
            texts.map { Array($0.utf8) } + [isRecordBody ? [] : request.body ?? [], frame]
            + request.headers.flatMap { [Array($0.name.utf8), Array($0.value.utf8)] }
        output.append(Self.version)
        for field in fields {
            output.append(bigEndian: UInt32(field.count))
            output.append(field)
        }
    }

    /// Nil for bytes in another format.
    init?(decoding bytes: Bytes, number: UInt64) {
        guard bytes.first == Self.version else { return nil }
        var fields: [Slice<Bytes>] = []
        var rest = bytes.dropFirst()
        while rest.count >= 4 {
            let length = Int(rest.loadUnaligned(as: UInt32.self).bigEndian)
            guard length <= rest.count - 4 else { return nil }
            fields.append(rest.dropFirst(4).prefix(length))
            rest = rest.dropFirst(4 + length)
        }
        guard fields.count >= Self.fixedFields, fields[13].count >= RecordHeader.size else { return nil }
        func text(_ index: Int) -> String { String(decoding: fields[index], as: UTF8.self) }
        let frame = Array(fields[13])
        let body: [UInt8]? =
            switch text(11) {
            case "record": frame.withUnsafeBytes { $0.baseAddress.map { Array(SinkRecord(start: $0).body) } }
            case "own": Array(fields[12])
            default: nil
            }
        let headers = stride(from: Self.fixedFields, to: fields.count - 1, by: 2).map { (text($0), text($0 + 1)) }
        self.init(
            number: number, sink: text(0), ruleID: text(1), cause: text(2), reason: text(3),
            attempts: Int(text(4)) ?? 0,
            time: Int64(text(5)) ?? 0, status: Int(text(6)), location: fields[7].isEmpty ? nil : text(7),
            response: text(8), request: RequestPreview(method: text(9), url: text(10), headers: headers, body: body),
            frame: frame)
    }
}

/// Selects dead letters. An empty filter selects all.
package struct DeadLetterFilter: Sendable {
    /// `http:alerts`, or the name alone.
    package var sink: String?
    /// A part of the cause, in any letter case.
    package var cause: String?
    /// The whole cause.
    package var exactCause: String?
    /// A number, a `webhook-id` or a message id.
    package var id: String?
    /// Milliseconds since 1970.
    package var since = Int64.min
    package var until = Int64.max
    /// Leaves out the node's own letters.
    package var isReplicatedOnly = false

    package init() {}

    func matches(_ letter: DeadLetter) -> Bool {
        guard letter.time >= since, letter.time <= until else { return false }
        if let sink, letter.sink != sink, letter.sink.drop(while: { $0 != ":" }).dropFirst() != sink { return false }
        if let cause, !letter.cause.lowercased().hasSubstring(cause.lowercased()) { return false }
        if let exactCause, letter.cause != exactCause { return false }
        guard let id = id?.lowercased() else { return true }
        return id == "\(letter.number)" || id == letter.deliveryID || id == letter.messageID?.lowercased()
    }
}
