import Buffers

/// A request as text, without the headers that are generated when it is sent.
package struct RequestPreview: Sendable {
    package let method: String
    package let url: String
    package let headers: [(name: String, value: String)]
    package let body: [UInt8]?

    package init(
        method: String = "", url: String = "", headers: [(name: String, value: String)] = [], body: [UInt8]? = nil
    ) {
        self.method = method
        self.url = url
        self.headers = headers
        self.body = body
    }
}

/// A row that a sink could not deliver or whose action was removed, or a message on which a rule has failed.
package struct DeadLetter: Sendable {
    /// Where it is stored.
    struct Place: Sendable {
        let isShared: Bool
        let queue: UInt64
        let position: UInt64
    }

    package static let removedCause = "action_removed"
    package static let invalidCause = "invalid_request"

    /// What stands for the sink in the dead letters of a rule.
    package static func sink(ofRule id: String) -> String { "rule:" + id }

    /// Reverses ``sink(ofRule:)``; nil for an action's id.
    package static func rule(ofSink id: String) -> String? {
        let prefix = sink(ofRule: "")
        return id.hasPrefix(prefix) ? String(id.dropFirst(prefix.count)) : nil
    }

    /// Whether it holds a message for its rule, and not a row for an action.
    package var isOfRule: Bool { sink == Self.sink(ofRule: ruleID) }

    /// Follows from its place, and is equal on all cores for a replicated row.
    package internal(set) var number: UInt64 = 0
    /// `http:alerts`: its action's id at present, or at its removal.
    package internal(set) var sink: String
    package let ruleID: String
    /// One of few values, for grouping, such as `HTTP 400` or `max_age`.
    package let cause: String
    /// Why the last attempt failed.
    package var reason = ""
    package var attempts = 0
    /// When it became a dead letter, in milliseconds since 1970.
    package let time: Int64
    /// Of the last response.
    package var status: Int?
    package var location: String?
    package var response = ""
    /// With secrets masked.
    package var request = RequestPreview()
    package let frame: [UInt8]
    /// The key of its queue in its log; nil in a dead letter of version 0.2.
    private(set) var key: UInt64?
    /// Whether its action no longer exists, although another may have its id.
    package var isOrphan: Bool { owner == nil }
    /// Its action's key in its log's catalog; nil for an orphan. Unlike ``sink``, it stays right while the rules change.
    package internal(set) var owner: UInt64?
    /// For a frame without its row: the target if it has none, and the origin that it was made for.
    package var fallback: (target: [UInt8], origin: UInt64)?
    var place = Place(isShared: false, queue: 0, position: 0)

    package init(_ frame: [UInt8], sink: String, key: UInt64?, ruleID: String, cause: String, time: Int64) {
        self.frame = frame
        self.sink = sink
        self.key = key
        self.ruleID = ruleID
        self.cause = cause
        self.time = time
    }

    /// The row's `webhook-id`.
    package var deliveryID: String { withFrame { $0.id.text } }
    package var messageID: String? { withFrame { $0.messageID.text } }
    package var isShared: Bool { place.isShared }

    package func withFrame<Result>(_ body: (RowFrame) -> Result) -> Result {
        frame.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { preconditionFailure("A frame has a header.") }
            return body(RowFrame(start: start))
        }
    }

    private static let firstSharedNumber: UInt64 = 1_000_000_000_000
    /// Of the rows of removed actions, and of the dead letters of rules. All numbers stay below 2^53, which JSON readers take.
    private static let firstParkedNumber: (local: UInt64, shared: UInt64) = (1 << 51, 1 << 52)

    static func number(at place: Place, isParked: Bool) -> UInt64 {
        guard isParked else { return (place.isShared ? firstSharedNumber : 0) + place.position }
        let first = place.isShared ? firstParkedNumber.shared : firstParkedNumber.local
        return first + (place.queue & (1 << 19 - 1)) << 32 + place.position & (1 << 32 - 1)
    }

    /// Whether each node has a dead letter of its own with that number.
    package static func isLocal(number: UInt64) -> Bool {
        number < firstSharedNumber || (firstParkedNumber.local..<firstParkedNumber.shared).contains(number)
    }
}

/// The stored form: a version byte, then fields of a 4-byte big-endian length and that many bytes. Numbers are decimal
/// text. The header names and values follow, and then the queue's key, which version 0.2 did not store.
extension DeadLetter {
    private static let version: UInt8 = 1
    private static let fixedFields = 14

    /// The entry's note is its time in seconds, so expiry reads nothing from disk.
    func append(to batch: RowLogBatch, queue: [UInt8] = ReservedQueue.deadLetters) {
        OutputBuffer.encode(encode).withUnsafeBytes {
            batch.append($0, note: UInt32(clamping: time / 1000), to: queue)
        }
    }

    private func encode(to output: OutputBuffer) {
        // The body is stored once unless masking changed it.
        let isFrameBody = withFrame { frame in request.body?.elementsEqual(frame.body) ?? false }
        let bodyKind = request.body == nil ? "none" : isFrameBody ? "record" : "own"
        let texts = [
            sink, ruleID, cause, reason, "\(attempts)", "\(time)", status.map { "\($0)" } ?? "", location ?? "",
            response,
            request.method, request.url, bodyKind,
        ]
        let fields =
            texts.map { Array($0.utf8) } + [isFrameBody ? [] : request.body ?? [], frame]
            + request.headers.flatMap { [Array($0.name.utf8), Array($0.value.utf8)] }
            + (key.map { [Array("\($0)".utf8)] } ?? [])
        output.append(Self.version)
        for field in fields {
            output.append(bigEndian: UInt32(field.count))
            output.append(field)
        }
    }

    /// Nil for bytes in another format.
    init?(decoding bytes: Bytes) {
        guard bytes.first == Self.version else { return nil }
        var fields: [Slice<Bytes>] = []
        var rest = bytes.dropFirst()
        while rest.count >= 4 {
            let length = Int(rest.loadUnaligned(as: UInt32.self).bigEndian)
            guard length <= rest.count - 4 else { return nil }
            fields.append(rest.dropFirst(4).prefix(length))
            rest = rest.dropFirst(4 + length)
        }
        guard fields.count >= Self.fixedFields, let stored = RowFrame(checking: Bytes(rebasing: fields[13])) else {
            return nil
        }
        func text(_ index: Int) -> String { String(decoding: fields[index], as: UTF8.self) }
        let body: [UInt8]? =
            switch text(11) {
            case "record": Array(stored.body)
            case "own": Array(fields[12])
            default: nil
            }
        let headers = stride(from: Self.fixedFields, to: fields.count - 1, by: 2).map { (text($0), text($0 + 1)) }
        self.init(
            Array(fields[13]), sink: text(0), key: fields.count % 2 == 1 ? UInt64(text(fields.count - 1)) : nil,
            ruleID: text(1), cause: text(2), time: Int64(text(5)) ?? 0)
        reason = text(3)
        attempts = Int(text(4)) ?? 0
        status = Int(text(6))
        location = fields[7].isEmpty ? nil : text(7)
        response = text(8)
        request = RequestPreview(method: text(9), url: text(10), headers: headers, body: body)
    }
}
