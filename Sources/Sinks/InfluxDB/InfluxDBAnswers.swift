import Dispatcher
import HTTPClient

/// Decides what a response to a write means. Confined to the HTTP loop's thread.
struct InfluxDBAnswers {
    enum Answer {
        case stored
        case refused(WriteRefusal)
        case tooLarge(ServerError)
        /// It says nothing against any row.
        case failed(ServerError)

        /// Whether it is a success, or version 3's refusal of lines.
        var judgesLinesAsVersion3: Bool {
            switch self {
            case .stored: true
            case .refused(let refusal): refusal.message.isOfVersion3
            case .tooLarge, .failed: false
            }
        }
    }

    /// How InfluxDB Cloud and version 3 refuse a write without points, after they have checked the request.
    private static let emptyWrites = ["writing requires points", "incoming write was empty"]
    /// The causes of a status 5xx that a reason may quote.
    private static let serverFaults = [
        "timeout", "cache-max-memory-size exceeded", "no space left on device", "too many open files",
        "engine is closed",
    ]

    private let api: InfluxDBConnectorFields.API
    private let namesRoute: Bool
    private let fieldKeys: Set<[UInt8]>
    private var setupFaults: SetupFaults

    init(_ server: InfluxDBServer, fieldKeys: Set<[UInt8]>) {
        api = server.api
        namesRoute = server.namesRoute
        self.fieldKeys = fieldKeys
        setupFaults = SetupFaults(server.endpoint)
    }

    /// - Parameter isEmpty: the request had no point.
    mutating func judge(_ response: HTTPResponse, isEmpty: Bool) -> Answer {
        guard let status = response.status else { return .failed(self.error(withoutStatus: response)) }
        // A login page or another service answers 200 too.
        if status == 204 || status == 200 && response.body.isEmpty && response.header("x-influxdb-version") != nil {
            setupFaults.noteSuccess()
            return .stored
        }
        let message = InfluxDBMessage(response.body)
        func error(_ verdict: Verdict, _ culprit: ServerError.Culprit = .row) -> ServerError {
            ServerError(verdict: verdict, code: "HTTP \(status)", message: message.description, culprit: culprit)
        }
        if let cause = setupFaults.cause(of: response) {
            return .failed(error(.paused(reason: cause, after: response.retryAfter, fault: .setup)))
        }
        switch status {
        case 400 where isEmpty && message.first(of: Self.emptyWrites) != nil: return .stored
        case 400, 422:
            guard !isEmpty else { break }
            return .refused(WriteRefusal(status: status, message, fieldKeys: fieldKeys))
        case 413 where !isEmpty:
            let reason = "HTTP status 413: the row is larger than the server allows"
            return .tooLarge(error(.permanent(reason: reason), .unknown))
        default: break
        }
        return .failed(error(verdict(status, message, after: response.retryAfter)))
    }

    private func verdict(_ status: Int, _ message: InfluxDBMessage, after: Duration?) -> Verdict {
        func pause(_ cause: String) -> Verdict {
            .paused(reason: "HTTP status \(status): \(cause)", after: after, fault: .setup)
        }
        let place = api == .v1 ? "database" : "bucket"
        switch status {
        case 200..<300: return pause("this is not InfluxDB's answer to a write; check server, and any proxy before it")
        case 300..<400: return pause("a redirect is not followed; set server to InfluxDB's own address")
        case 401: return pause("the server refuses the login; check \(api == .v1 ? "username and password" : "token")")
        case 403: return pause("the \(api == .v1 ? "user" : "token") may not write to the \(place); grant that")
        case 404 where message.first(of: ["database", "bucket", "organization"]) != nil:
            return pause(
                "the \(api == .v1 ? place : "bucket or the organization") does not exist; create it, or correct its name"
            )
        case 404, 405:
            let remedy = namesRoute ? "remove the API's path from server" : "check server and influxdb_type"
            return pause("the server has no such write API; \(remedy)")
        case 500 where message.first(of: ["retention policy not found"]) != nil:
            return pause("the database has no default retention policy; create one")
        case 408, 429, 500...:
            let cause = message.first(of: Self.serverFaults).map { ": \($0)" } ?? ""
            let fault: Verdict.Fault = status == 429 || after != nil ? .overload : .receiver
            return .retryable(reason: "HTTP status \(status)\(cause)", after: after, fault: fault)
        default: return pause("the server refuses the request; check the connector's keys")
        }
    }

    mutating func error(withoutStatus response: HTTPResponse) -> ServerError {
        if let cause = setupFaults.cause(of: response) {
            return ServerError(verdict: .paused(reason: cause, fault: .noConnection))
        }
        let reason = response.failure?.reason ?? "the response has no final status"
        let isTimeout = response.failure?.isTimeout == true
        guard response.failure?.isConnectFailure != true else {
            return .noConnection(
                isTimeout
                    ? "the connection attempt timed out"
                    : response.connectError.map { "cannot connect: \($0)" } ?? reason)
        }
        return ServerError(
            verdict: .retryable(
                reason: isTimeout ? "the server did not answer in time" : reason, fault: response.faultWithoutStatus))
    }
}
