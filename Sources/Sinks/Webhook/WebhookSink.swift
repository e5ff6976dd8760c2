import Buffers
import Compression
import Dispatcher
import HTTPClient
import RowQueue

/// Delivers batches as HTTP requests. One attempt of a batch may take several: for a token, or after a redirect. A step
/// returns the outcome, or nil if a request is running. Confined to the HTTP loop's thread.
final class WebhookSink: Sink {
    private let renderer: WebhookRenderer
    private let settings: WebhookSettings
    private let log: DeliveryLog
    private let describers: WebhookRequest.Describers
    private let connector: HTTPConnector
    private let framing: BatchFraming?
    private let judge: ResponseJudge
    private let gzip: ZlibStream?
    private var tokens: OAuth2Tokens?
    private lazy var mask = renderer.mask
    private var requests: [WebhookRequest] = []
    private var idle: [WebhookRequest] = []
    private var probing: HTTPTransfer?

    /// A condition needs the whole body, and a bulk API lists every row in it.
    private static let maxConditionBodyBytes = 4 << 20

    init(_ renderer: WebhookRenderer, _ batches: BatchSettings, _ context: SinkContext) throws(SinkFailure) {
        self.renderer = renderer
        guard let loop = context.poller as? HTTPLoop else { preconditionFailure("Webhooks run on the HTTP loop.") }
        log = context.log
        describers = WebhookRequest.Describers(renderer.settings.method)
        settings = renderer.settings
        connector = HTTPConnector(settings.endpoint(renderer.url.address), on: loop)
        framing = BatchFraming(batches, settings)
        judge = ResponseJudge(settings, connector.endpoint)
        gzip = settings.compresses ? ZlibStream(.compress, .gzip) : nil
        if settings.compresses, gzip == nil { throw SinkFailure("out of memory for gzip") }
        if case .oauth2(let oauth) = settings.authentication {
            tokens = try OAuth2Tokens(oauth, settings, receiver: renderer.url.address, loop)
        }
    }

    var maxInflight: Int { connector.multiplexes ? .max : settings.poolSize ?? .max }

    var connectsOnOpen: Bool { false }

    func probe(completion: @escaping (String?) -> Void) {
        var options = HTTPTransfer.Options()
        options.connectsOnly = true
        options.connectTimeout = settings.connectTimeout
        do throws(HTTPTransfer.StartError) {
            let transfer = try HTTPTransfer(connector, options)
            transfer.url.append(renderer.url.address.url)
            transfer.completion = { [unowned self] response in
                probing = nil
                completion(response.failure?.reason)
            }
            try transfer.start(body: nil, timeout: settings.connectTimeout)
            probing = transfer
        } catch { completion(Self.outOfMemory.reason) }
    }

    func write(_ batch: SinkBatch, completion: WriteCompletion) {
        guard let request = idle.popLast() ?? makeRequest() else { return completion(WriteOutcome(Self.outOfMemory)) }
        request.write = (batch, completion)
        request.rows.removeAll(keepingCapacity: true)
        request.invalidRows = []
        for row in 0..<batch.count {
            if framing?.accepts(batch[row]) ?? true {
                request.rows.append(row)
            } else {
                request.invalidRows.append(row)
            }
        }
        for row in request.invalidRows { record(unsent(batch, [row], .permanent(reason: Self.notJSON)), batch) }
        guard !request.rows.isEmpty else { return finish(request, WriteOutcome(.permanent(reason: Self.notJSON))) }
        if let outcome = begin(request, batch) { finish(request, outcome) }
    }

    func endBackoff() { tokens?.endBackoff() }

    func close() {
        // Releasing a transfer cancels it.
        for request in requests { request.transfer.completion = nil }
        requests = []
        idle = []
        tokens = nil
        probing = nil
        connector.close()
    }

    // MARK: Sending

    private static let outOfMemory = Verdict.retryable(reason: "out of memory for a request")
    private static let notJSON = "the body is not JSON, which a batch needs"

    private func begin(_ request: WebhookRequest, _ batch: SinkBatch) -> WriteOutcome? {
        request.redirects = 0
        request.wasRedirectedTemporarily = false
        request.token = tokens?.current.map { ($0, false) }
        guard let tokens, request.token == nil else { return send(request, batch) }
        if let refusal = tokens.refusal { return sendWithNewToken(.failure(refusal), request, batch) }
        let isFetching = tokens.fetch { [unowned self] in report(request, sendWithNewToken($0, request, batch)) }
        return isFetching ? nil : conclude(unsent(batch, request.rows, Self.outOfMemory), request, batch)
    }

    private func sendWithNewToken(
        _ result: Result<String, OAuth2Tokens.Failure>, _ request: WebhookRequest, _ batch: SinkBatch
    ) -> WriteOutcome? {
        switch result {
        case .success(let token):
            mask = renderer.mask.adding([token])
            request.token = (token, true)
            return send(request, batch)
        case .failure(let failure):
            let delay = failure.retryAt.map { Duration.nanoseconds(max(1, $0 - MonotonicClock.nanoseconds)) }
            var attempt = unsent(batch, request.rows, .paused(reason: failure.reason, after: delay, fault: .setup))
            attempt.rawResponse = failure.response
            return conclude(attempt, request, batch)
        }
    }

    private func send(_ request: WebhookRequest, _ batch: SinkBatch) -> WriteOutcome? {
        do { try request.build(batch, renderer, framing, gzip) } catch {
            return conclude(unsent(batch, request.rows, .permanent(reason: error.reason)), request, batch)
        }
        return start(request, batch)
    }

    private func start(_ request: WebhookRequest, _ batch: SinkBatch) -> WriteOutcome? {
        let verdict: Verdict
        do throws(HTTPTransfer.StartError) {
            try request.transfer.start(body: request.body, timeout: settings.totalTimeout)
            return nil
        } catch {
            switch error {
            case .outOfMemory: verdict = Self.outOfMemory
            case .headTooLarge(let bytes, let limit):
                verdict = .permanent(reason: "URL and headers have \(bytes) bytes, and the limit is \(limit)")
            }
        }
        return conclude(unsent(batch, request.rows, verdict), request, batch)
    }

    // MARK: Responses

    private func handle(_ response: HTTPResponse, _ request: WebhookRequest, _ batch: SinkBatch) -> WriteOutcome? {
        let mask = request.reusableSignature.map { self.mask.adding([$0]) } ?? mask
        var verdict = judge.verdict(response, isRepeat: batch.isRepeat, mask: mask)
        if verdict == .delivered, request.wasRedirectedTemporarily, settings.successCondition == nil {
            verdict = RouteFaults.verdict(afterTemporaryRedirect: response) ?? verdict
        }
        var attempt = makeAttempt(batch, request.rows, verdict, mask, sent: request)
        attempt.status = response.status
        attempt.responseClass = ResponseJudge.classIndex(of: response.status)
        attempt.timings.read(response.timings)
        attempt.wasSent = response.failure?.isInvalidRequest != true
        if verdict != .delivered {
            attempt.cause =
                response.status.map { "HTTP \($0)" } ?? (attempt.wasSent ? "network_error" : Self.unsentCause)
        }
        attempt.rawResponse = Array(response.body.prefix(DeliveryAttempt.capturedLength))
        if let reply = settings.reply {
            attempt.received = ReceivedResponse(response, attempt.verdict, maxBytes: reply.maxBytes, mask: mask)
        }
        if response.status != 200 { attempt.rawLocation = response.header("location").map { String($0.prefix(2048)) } }
        guard attempt.verdict != .delivered else { return conclude(attempt, request, batch) }
        if let url = redirectTarget(response, request) {
            if response.status == 302 || response.status == 307 { request.wasRedirectedTemporarily = true }
            request.redirect(to: url, batch, settings)
            return start(request, batch)
        }
        if response.status == 401 || response.status == 403, let token = request.token {
            tokens?.invalidate(token.text)
            // A cached token may have expired or been revoked, so the request is repeated at once with a new one.
            if !token.isNew, !request.hasRenewedToken {
                request.hasRenewedToken = true
                return begin(request, batch)
            }
        }
        return conclude(attempt, request, batch)
    }

    /// Method and body are kept. 303 is not followed: it says that the request has been processed.
    private func redirectTarget(_ response: HTTPResponse, _ request: WebhookRequest) -> String? {
        guard request.redirects < settings.maxRedirects, [301, 302, 307, 308].contains(response.status),
            let url = response.redirectURL, let target = try? HTTPAddress(String(url.prefix { $0 != "#" })),
            target.origin == connector.endpoint.origin
        else { return nil }
        return target.url
    }

    private func conclude(_ attempt: DeliveryAttempt, _ request: WebhookRequest, _ batch: SinkBatch) -> WriteOutcome {
        record(attempt, batch)
        var outcome = WriteOutcome(attempt.verdict)
        if !request.invalidRows.isEmpty {
            outcome = WriteOutcome(
                attempt.verdict, for: attempt.verdict == .delivered ? [] : request.rows, refused: request.invalidRows,
                reason: Self.notJSON, batchCount: batch.count)
        }
        if attempt.verdict != .delivered, judge.mayBlameOneRow(attempt.status ?? 0) { outcome.culprit = .unknownRow }
        return outcome
    }

    private func record(_ attempt: DeliveryAttempt, _ batch: SinkBatch) {
        log.record(attempt)
        batch.note(attempt)
    }

    private func makeAttempt(
        _ batch: SinkBatch, _ rows: [Int], _ verdict: Verdict, _ mask: SecretMask, sent request: WebhookRequest? = nil
    )
        -> DeliveryAttempt
    {
        var attempt = DeliveryAttempt(
            id: batch.id(of: rows), messageID: batch[rows[0]].messageID, rows: rows.count, number: batch.attempt,
            time: WallClock.microseconds / 1000, verdict: verdict)
        attempt.capture = AttemptCapture(request?.built(describers), firstRow: batch[rows[0]])
        attempt.mask = mask
        return attempt
    }

    private static let unsentCause = DeadLetter.invalidCause

    /// An attempt that never reached the receiver.
    private func unsent(_ batch: SinkBatch, _ rows: [Int], _ verdict: Verdict) -> DeliveryAttempt {
        var attempt = makeAttempt(batch, rows, verdict, mask)
        attempt.wasSent = false
        attempt.cause = Self.unsentCause
        return attempt
    }

    // MARK: The pool of requests

    private func report(_ request: WebhookRequest, _ outcome: WriteOutcome?) {
        if let outcome { finish(request, outcome) } else { request.write?.completion.noteFollowUp() }
    }

    private func finish(_ request: WebhookRequest, _ outcome: WriteOutcome) {
        request.hasRenewedToken = false
        idle.append(request)
        request.write.take()?.completion(outcome)
    }

    private func makeRequest() -> WebhookRequest? {
        var options = HTTPTransfer.Options()
        options.method = settings.method.rawValue.uppercased()
        options.connectTimeout = settings.connectTimeout
        options.countsUploadAsProgress = true
        options.repeatsOnStaleConnection = false
        if settings.successCondition != nil || settings.retryCondition != nil {
            options.maxResponseBytes = Self.maxConditionBodyBytes
        }
        // One more byte shows that a response is too large.
        if let reply = settings.reply { options.maxResponseBytes = max(options.maxResponseBytes, reply.maxBytes + 1) }
        if case .basic(let username, let password) = settings.authentication {
            options.basicCredentials = (username, password.revealed)
        }
        guard let transfer = try? HTTPTransfer(connector, options) else { return nil }
        let request = WebhookRequest(transfer)
        transfer.completion = { [unowned self, unowned request] response in
            if let batch = request.write?.batch { report(request, handle(response, request, batch)) }
        }
        requests.append(request)
        return request
    }
}

extension DeliveryAttempt.Timings {
    fileprivate mutating func read(_ timings: HTTPTimings) {
        resolved = timings.resolved
        connected = timings.connected
        tlsDone = timings.tlsDone
        requestStarted = timings.requestStarted
        firstByte = timings.firstByte
        total = timings.total
    }
}
