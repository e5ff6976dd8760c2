package import Buffers
package import RowQueue
import RuleEngine

/// A bounded copy of an attempt's request and of its first row, in one allocation. It holds secrets: it is decoded and
/// masked only when the delivery log is read.
package struct AttemptCapture: Sendable {
    /// Makes text of a request's parts.
    package typealias Describer = @Sendable (_ target: Bytes, _ headers: Bytes, _ body: [UInt8]?) -> RequestPreview

    /// A request as the sink has built it.
    package typealias Request = (target: Bytes, headers: Bytes, body: Bytes?, describe: Describer)

    /// The bytes of a body that are shown.
    private static let excerptLength = 4096
    /// More is kept, so that a secret that crosses the end of the excerpt is still recognised.
    private static let overlap = 1024
    /// A request with a longer URL and headers is not kept, nor is a longer row.
    private static let maxLength = 8192

    private var bytes: [UInt8] = []
    private let origin: (storage: RowStorage, undefinedAs: JSON.UndefinedEncoding, payloadEncoding: PayloadEncoding)
    /// Both as in ``RowOrigin``.
    private let nanosecond: UInt32?
    private let messageTime: MessageTime?
    private let fieldLists: FieldListOutputs
    private let eventMilliseconds: Int64
    private var row: Range<Int>?
    /// See ``PayloadMarks``.
    private var payloadMarks = 0..<0
    private var traceContext = (parent: 0..<0, state: 0..<0)
    /// Nil without a request.
    private var describe: Describer?
    private var target = 0..<0
    private var headers = 0..<0
    private var body: Range<Int>?
    private var bodyLength = 0

    /// - Parameter request: nil if none was built.
    package init(_ request: Request?, firstRow: RowFrame) {
        let origin = RowOrigin(firstRow)
        self.origin = (origin.storage, origin.undefinedAs, origin.payloadEncoding)
        nanosecond = origin.nanosecond
        messageTime = origin.messageTime
        fieldLists = FieldListOutputs(stored: origin.fieldLists)
        eventMilliseconds = firstRow.eventMilliseconds
        let request = request.flatMap { $0.target.count + $0.headers.count <= Self.maxLength ? $0 : nil }
        let keepsRow = origin.storage != .none && origin.row.count <= Self.maxLength
        let bodyCount = min(request?.body?.count ?? 0, Self.excerptLength + Self.overlap)
        let isBodyRow =
            keepsRow && request?.body?.baseAddress == origin.row.baseAddress && bodyCount <= origin.row.count
        let headCount = request.map { $0.target.count + $0.headers.count } ?? 0
        bytes.reserveCapacity(
            (keepsRow ? origin.row.count + origin.payloadMarks.count : 0) + headCount + (isBodyRow ? 0 : bodyCount))
        if keepsRow {
            row = keep(origin.row)
            payloadMarks = keep(origin.payloadMarks)
            if let context = origin.traceContext { traceContext = (keep(context.parent), keep(context.state)) }
        }
        guard let request else { return }
        describe = request.describe
        target = keep(request.target)
        headers = keep(request.headers)
        guard let whole = request.body else { return }
        bodyLength = whole.count
        body = isBodyRow ? 0..<bodyCount : keep(Bytes(rebasing: whole.prefix(bodyCount)))
    }

    private mutating func keep(_ part: Bytes) -> Range<Int> {
        bytes.append(contentsOf: part)
        return bytes.count - part.count..<bytes.count
    }

    /// The row's members `topic` and `clientid`, where they are strings.
    func source(_ mask: SecretMask) -> (topic: String?, clientID: String?) {
        guard let row else { return (nil, nil) }
        let context = EvaluationContext(node: "")
        defer { withExtendedLifetime(context) {} }
        return bytes[row].withUnsafeBytes { bytes in
            // A row that cannot be decoded tells nothing, like one without these members.
            guard let value = try? origin.storage.decode(bytes, in: context.arena) else { return (nil, nil) }
            func text(_ key: String) -> String? {
                let member = Array(key.utf8).withUnsafeBytes(value.member)
                return member.kind == .string ? mask.masking(String(decoding: member.bytes, as: UTF8.self)) : nil
            }
            return (text("topic"), text("clientid"))
        }
    }

    /// Appends the row's frame, rendered anew.
    func appendFrame(
        id: DeliveryID, messageID: SourceMessageID, ruleID: String, _ format: RowFormat, to output: OutputBuffer
    )
        throws(SinkFailure)
    {
        guard let row else {
            throw SinkFailure(
                "the delivery log keeps only rows of up to \(Self.maxLength) bytes; replay the message from the archive"
            )
        }
        let arena = Arena()
        let use = RuleUse(
            ruleID: ruleID, undefinedAs: origin.undefinedAs, payloadEncoding: origin.payloadEncoding,
            fieldLists: fieldLists)
        var event = RowEvent(timestamp: eventMilliseconds)
        event.messageID = messageID
        if let messageTime { event.messageTime = messageTime }
        let failure = bytes.withUnsafeBytes { all -> EvaluationError? in
            let bytes = Bytes(rebasing: all[row])
            event.traceContext = TraceContext(
                parent: Bytes(rebasing: all[traceContext.parent]), state: Bytes(rebasing: all[traceContext.state]))
            do throws(EvaluationError) {
                guard let value = try origin.storage.decode(bytes, in: arena) else {
                    preconditionFailure("The row was kept.")
                }
                try PayloadMarks.declare(Bytes(rebasing: all[payloadMarks]), of: value, in: arena) {
                    format.catalog.current
                }
                // Decoding and encoding could change the text of a number.
                let body = origin.storage == .body && format.storage == .body ? bytes : nil
                try RowEncoder(format).append(
                    value, use, event, id: id, body: body, nanosecond: nanosecond, in: arena, to: output)
                return nil
            } catch { return error }
        }
        if let failure { throw SinkFailure("the row cannot be rendered: \(failure.explanation)") }
    }

    func request(_ mask: SecretMask) -> (preview: RequestPreview, isTruncated: Bool)? {
        guard let describe else { return nil }
        let masked = bytes.withUnsafeBytes { bytes in
            mask.masking(
                describe(Bytes(rebasing: bytes[target]), Bytes(rebasing: bytes[headers]), body.map { Array(bytes[$0]) })
            )
        }
        let shown = masked.body.map(excerpt)
        return (
            RequestPreview(method: masked.method, url: masked.url, headers: masked.headers, body: shown),
            shown?.count != masked.body?.count
        )
    }

    private func excerpt(of masked: [UInt8]) -> [UInt8] {
        let safe = bodyLength == body?.count ? masked.count : max(0, masked.count - Self.overlap)
        var end = min(safe, Self.excerptLength)
        // Text stays valid UTF-8.
        for _ in 0..<3 where end > 0 && end < masked.count && UTF8.isContinuation(masked[end]) { end -= 1 }
        return Array(masked[..<end])
    }
}
