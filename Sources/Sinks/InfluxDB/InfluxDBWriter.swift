import Buffers
import Dispatcher
import HTTPClient
import RowQueue

/// Writes a transfer's rows in one request, or in several after a refusal. Confined to the HTTP loop's thread.
final class InfluxDBWriter: ServerConnection {
    /// InfluxDB keeps a line break in a string. VictoriaMetrics begins a new point there, so a device could write any series. Only
    /// InfluxDB sends `X-Influxdb-Build`, and version 3 only for `/ping`.
    private enum Product {
        case unknown
        /// It has taken a write, without that header.
        case unnamed
        case influxDB, other
    }

    /// An error quotes each refused line, in version 3 with about 200 bytes.
    private static let maxResponseBytes = 32 << 20
    /// For how long a status 413 limits the requests, and a failure of version 3's route keeps them from it.
    private static let restrictionTime: Int64 = 60 * .second
    private static let lineBreakError = ServerError(
        verdict: .permanent(
            reason: "a string has a line break, and a server that is not InfluxDB may begin another point there; "
                + "remove it in the rule"), code: "line_break")

    private let server: InfluxDBServer
    private let timeouts: ServerSink.Timeouts
    private let connector: HTTPConnector
    private let body = OutputBuffer()
    private var answers: InfluxDBAnswers
    private var writes: HTTPTransfer?
    private var version3Writes: HTTPTransfer?
    private var ping: HTTPTransfer?
    private var recentPoints: RecentPoints
    private var product = Product.unknown
    private var sizeLimit = (bytes: Int.max, until: Int64.min)
    private var version3RouteFailsUntil = Int64.min
    private var transfer: Transfer?
    /// Of the running write, which has no rows if it only checks the server.
    private var search = RefusalSearch([])

    init(_ server: InfluxDBServer, _ timeouts: ServerSink.Timeouts, _ loop: HTTPLoop, _ lines: WriteTemplate) {
        self.server = server
        self.timeouts = timeouts
        connector = HTTPConnector(server.endpoint, on: loop)
        answers = InfluxDBAnswers(server, fieldKeys: lines.fieldKeys)
        recentPoints = RecentPoints(lines.precision)
    }

    var status: ConnectionStatus {
        ConnectionStatus(isConnected: product != .unknown, progress: 0, timesOwnConnect: true)
    }

    func start(_ transfer: Transfer) {
        self.transfer = transfer
        if transfer.rows.isEmpty { write(RefusalSearch([])) } else { writeOpenRows(of: transfer) }
    }

    func close() {
        // Releasing a request cancels it.
        writes = nil
        version3Writes = nil
        ping = nil
        transfer = nil
        product = .unknown
        connector.close()
    }

    // MARK: Requests

    private func writeOpenRows(of transfer: Transfer) {
        var room = MonotonicClock.nanoseconds < sizeLimit.until ? sizeLimit.bytes : .max
        var rows: [Int] = []
        rows.reserveCapacity(transfer.rows.count)
        for (row, frame) in transfer.rows.enumerated() where !transfer.hasResult(row) {
            if product != .influxDB, WrittenPoint.hasLineBreak(in: frame.body) {
                guard product == .other else { return product == .unknown ? write(RefusalSearch([])) : askForProduct() }
                transfer.reject(row, Self.lineBreakError)
                continue
            }
            room -= frame.body.count
            guard room >= 0 || rows.isEmpty else { break }
            rows.append(row)
        }
        if rows.isEmpty { end(nil) } else { write(RefusalSearch(rows)) }
    }

    private func write(_ search: RefusalSearch) {
        guard let transfer else { preconditionFailure("A request belongs to a transfer.") }
        self.search = search
        body.removeAll()
        for row in search.rows { body.append(transfer.rows[row].body) }
        func reuse(_ known: inout HTTPTransfer?, _ url: String) -> HTTPTransfer? {
            known = known ?? makeRequest("POST", url) { [unowned self] in finishWrite($0) }
            return known
        }
        let request =
            search.usesVersion3Route ? reuse(&version3Writes, server.version3URL) : reuse(&writes, server.writeURL)
        start(request, body: body.bytes)
    }

    private func askForProduct() {
        ping = ping ?? makeRequest("GET", server.pingURL) { [unowned self] in finishPing($0) }
        start(ping, body: nil)
    }

    private func start(_ request: HTTPTransfer?, body: Bytes?) {
        do throws(HTTPTransfer.StartError) {
            guard let request else { throw .outOfMemory }
            try request.start(body: body, timeout: timeouts.answer)
        } catch {
            switch error {
            case .outOfMemory: end(ServerError(verdict: .retryable(reason: "out of memory for a request")))
            case .headTooLarge:
                end(
                    ServerError(
                        verdict: .paused(
                            reason: "the connector's names and credentials are too long for a request", fault: .setup)))
            }
        }
    }

    private func makeRequest(_ method: String, _ url: String, completion: @escaping (HTTPResponse) -> Void)
        -> HTTPTransfer?
    {
        var options = HTTPTransfer.Options()
        options.method = method
        options.connectTimeout = timeouts.connect
        options.countsUploadAsProgress = true
        options.repeatsOnStaleConnection = false
        options.maxResponseBytes = Self.maxResponseBytes
        guard let request = try? HTTPTransfer(connector, options) else { return nil }
        request.url.append(url)
        request.headers.appendMissing("Content-Type") { $0.append("text/plain; charset=utf-8") }
        if let (scheme, credentials) = server.authorization {
            request.headers.appendMissing("Authorization") { $0.append("\(scheme) \(credentials.revealed)") }
        }
        request.completion = completion
        return request
    }

    // MARK: Responses

    private func finishWrite(_ response: HTTPResponse) {
        guard let transfer else { preconditionFailure("A request belongs to a transfer.") }
        let answer = answers.judge(response, isEmpty: search.rows.isEmpty)
        let now = MonotonicClock.nanoseconds
        guard !search.usesVersion3Route || answer.judgesLinesAsVersion3 else {
            // A proxy or the token may allow only the configured route, whose answer also decides about any other failure.
            version3RouteFailsUntil = now + Self.restrictionTime
            search.usesVersion3Route = false
            return write(search)
        }
        switch answer {
        case .stored: finishSearch(response, transfer)
        case .refused(let refusal):
            switch search.note(refusal, in: transfer, hasVersion3Route: now >= version3RouteFailsUntil) {
            case .sendAgain: write(search)
            case .stored: finishSearch(response, transfer)
            case .end(let error): end(error)
            }
        case .tooLarge(let error) where search.rows.count == 1:
            transfer.reject(search.rows[0], error)
            end(nil)
        case .tooLarge:
            sizeLimit = (body.count / 2, now + Self.restrictionTime)
            writeOpenRows(of: transfer)
        case .failed(let error):
            // Another server may answer the next request.
            product = .unknown
            end(error)
        }
    }

    private func finishSearch(_ response: HTTPResponse, _ transfer: Transfer) {
        if product == .unknown { product = Self.isInfluxDB(response) ? .influxDB : .unnamed }
        for row in search.rows {
            let overwrites = recentPoints.note(transfer.rows[row].body, of: transfer.rows[row].id)
            if overwrites { transfer.confirm(row, as: .overwrote) } else { transfer.confirm(row) }
        }
        search.rejectSuspects(in: transfer)
        writeOpenRows(of: transfer)
    }

    private func finishPing(_ response: HTTPResponse) {
        guard let transfer else { preconditionFailure("A request belongs to a transfer.") }
        guard let status = response.status else { return end(answers.error(withoutStatus: response)) }
        guard status < 500, status != 429 else {
            let verdict = Verdict.retryable(reason: "HTTP status \(status) for /ping", after: response.retryAfter)
            return end(ServerError(verdict: verdict, code: "HTTP \(status)"))
        }
        product = Self.isInfluxDB(response) ? .influxDB : .other
        writeOpenRows(of: transfer)
    }

    private static func isInfluxDB(_ response: HTTPResponse) -> Bool { response.header("x-influxdb-build") != nil }

    private func end(_ error: ServerError?) { transfer.take()?.end(error) }
}
