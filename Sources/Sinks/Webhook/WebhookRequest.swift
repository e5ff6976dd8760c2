import Buffers
import Compression
import Dispatcher
import HTTPClient
import RowQueue

/// A reusable transfer with the batch that it is delivering. Confined to the HTTP loop's thread.
final class WebhookRequest {
    let transfer: HTTPTransfer
    /// Nil while idle.
    var write: (batch: SinkBatch, completion: WriteCompletion)?
    /// The positions in the batch that the current request carries.
    var rows: [Int] = []
    /// The positions of the rows that a batch cannot carry.
    var invalidRows: [Int] = []
    var redirects = 0
    var wasRedirectedTemporarily = false
    /// Whether this attempt was already repeated with a new token.
    var hasRenewedToken = false
    /// The OAuth2 token of the current request, and whether it was fetched for this request.
    var token: (text: String, isNew: Bool)?
    /// Valid until the request ends.
    private(set) var body: Bytes?
    /// The body before compression, if it was compressed.
    private var plainBody: Bytes?
    /// A robot's signature. It is valid for any message for an hour, so it must not be shown.
    private(set) var reusableSignature: String?

    private lazy var joined = OutputBuffer()
    private lazy var signed = OutputBuffer()
    private lazy var compressed = OutputBuffer()
    /// For the target, the headers and the body.
    private lazy var numbers = (AttemptNumber(), AttemptNumber(), AttemptNumber())

    init(_ transfer: HTTPTransfer) { self.transfer = transfer }

    /// The request that was built last, for the delivery log. A compressed body is shown as plain.
    func built(_ describers: Describers) -> AttemptCapture.Request {
        (
            transfer.url.bytes, transfer.headers.bytes, plainBody ?? body,
            plainBody == nil ? describers.plain : describers.compressed
        )
    }

    struct Describers {
        let plain: AttemptCapture.Describer
        let compressed: AttemptCapture.Describer

        init(_ method: HTTPMethod) {
            func describer(hiding name: String?) -> AttemptCapture.Describer {
                { url, headers, body in
                    let lines = HeaderLines()
                    lines.append(lines: headers)
                    return RequestPreview(
                        method: method.rawValue.uppercased(), url: String(decoding: url, as: UTF8.self),
                        headers: lines.fields.filter { $0.name != name }, body: body)
                }
            }
            plain = describer(hiding: nil)
            compressed = describer(hiding: "Content-Encoding")
        }
    }

    /// Builds the request for ``rows``. Generated headers are added only where no header of that name is configured.
    /// - Throws: if the body cannot be signed.
    func build(
        _ batch: SinkBatch, _ renderer: WebhookRenderer, _ framing: BatchFraming?, _ gzip: ZlibStream?
    ) throws(SinkFailure) {
        let settings = renderer.settings
        let headers = transfer.headers
        let first = batch[rows[0]]
        let showsAttempt = renderer.attempt != 1 || rows.contains { batch[$0].header.holdsAttempt != 0 }
        func numbered(_ text: Bytes, _ number: @autoclosure () -> AttemptNumber) -> Bytes {
            showsAttempt ? number().put(batch.attempt, into: text) : text
        }
        renderer.buildHead(
            target: numbered(first.target, numbers.0), headers: numbered(first.headers, numbers.1), url: transfer.url,
            into: headers)
        framing?.join(rows, of: batch, into: joined)
        body = settings.method.hasBody ? numbered(framing == nil ? first.body : joined.bytes, numbers.2) : nil
        let id = batch.id(of: rows)
        if settings.sendsDeliveryID {
            headers.appendMissing("Idempotency-Key", value: id.append)
            headers.appendMissing("webhook-id", value: id.append)
        }
        if case let count = rows.count(where: { batch[$0].header.flags.contains(.isBackfilled) }), count > 0 {
            headers.appendMissing("sluice-backfill") { $0.append(count == rows.count ? "all" : "some") }
        }
        if rows.count == 1, let context = TraceContext(of: first) { add(context, to: headers) }
        if case .bearer(let secret) = settings.authentication, !secret.isEmpty {
            headers.appendMissing("Authorization") { $0.append("Bearer " + secret.revealed) }
        } else if let token {
            headers.appendMissing("Authorization") { $0.append("Bearer " + token.text) }
        }
        addQuery(settings, id: id)
        let seconds = Int(WallClock.microseconds / 1_000_000)
        let none = Bytes(start: nil, count: 0)
        if let signer = settings.signer, signer.scheme == .feishu {
            reusableSignature = try signer.sign(body ?? none, seconds: seconds, into: signed)
            body = signed.bytes
        }
        plainBody = nil
        if let gzip, let plain = body, !plain.isEmpty, headers.value(of: "Content-Encoding") == nil {
            gzip.compress(plain, into: compressed)
            (body, plainBody) = (compressed.bytes, plain)
            headers.appendMissing("Content-Encoding") { $0.append("gzip") }
        }
        settings.signer?.sign(
            plainBody ?? body ?? none, compressed: plainBody == nil ? nil : body, id: id, seconds: seconds, headers)
    }

    /// Points the request that was built at a redirect's target, which may lack the computed parameters.
    func redirect(to url: String, _ batch: SinkBatch, _ settings: WebhookSettings) {
        redirects += 1
        transfer.url.removeAll()
        transfer.url.append(url)
        addQuery(settings, id: batch.id(of: rows))
    }

    /// A state belongs to its own trace only.
    private func add(_ context: TraceContext, to headers: HeaderLines) {
        headers.appendMissing("traceparent") { $0.append(context.parent) }
        guard !context.state.isEmpty, headers.value(of: "traceparent")?.elementsEqual(context.parent) == true else {
            return
        }
        headers.appendMissing("tracestate") { $0.append(context.state) }
    }

    private func addQuery(_ settings: WebhookSettings, id: DeliveryID) {
        if let name = settings.idempotencyParameter { URLQuery.set(name, to: id.text, in: transfer.url) }
        guard settings.signer?.scheme == .dingtalk else { return }
        reusableSignature = settings.signer?.sign(url: transfer.url, milliseconds: Int(WallClock.microseconds / 1000))
    }
}
