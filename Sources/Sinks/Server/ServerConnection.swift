import Dispatcher
import RowQueue

/// A client of one kind of server. It runs one transfer at a time, connects when it has to, and never blocks on the server.
/// ``ServerSink`` does the rest. Confined to the sink's thread. [ADR-0041]
protocol ServerConnection: AnyObject {
    /// Ends the transfer, at once or later. One without rows only checks that the server would take some.
    func start(_ transfer: Transfer)
    /// Drops the connection, and leaves the transfer with the results so far. A later transfer connects again.
    func close()
    var status: ConnectionStatus { get }
    /// Called during a transfer, for what no descriptor announces.
    /// - Returns: the nanoseconds until it is to be called again; nil if there is no need.
    func poll() -> Int64?
}

extension ServerConnection {
    func poll() -> Int64? { nil }
}

struct ConnectionStatus: Sendable {
    var isConnected: Bool
    /// Changes with each answer of the server.
    var progress: Int
    /// What may explain a timeout.
    var lastProblem: String?
}

/// Why a server has not taken rows.
struct ServerError: Error, Sendable {
    /// Its reason goes to logs and alarms, so it quotes no row.
    let verdict: Verdict
    /// What dead letters are grouped by, such as `SQLSTATE 23505`; nil if the server has not answered.
    var code: String?
    /// The server's own words, which may quote the row.
    var message = ""
    /// The action has one target, and the server refuses it.
    var refusesOnlyTarget = false

    static func noConnection(_ reason: String) -> ServerError {
        ServerError(verdict: .retryable(reason: reason, fault: .noConnection))
    }
}

/// Rows on their way to a server. They are valid until it ends or the connection is closed.
///
/// `@unchecked Sendable`: until then it belongs to the connection, which may lend it to another thread.
final class Transfer: @unchecked Sendable {
    let rows: [RowFrame]
    private(set) var isConfirmed: [Bool]
    /// Of single rows: a `permanent` or an `obstructed` verdict.
    private(set) var errors: [Int: ServerError] = [:]
    private let completion: (Transfer, ServerError?) -> Void

    init(_ rows: [RowFrame], completion: @escaping (Transfer, ServerError?) -> Void) {
        self.rows = rows
        self.completion = completion
        isConfirmed = Array(repeating: false, count: rows.count)
    }

    func confirm(_ row: Int) { isConfirmed[row] = true }
    func reject(_ row: Int, _ error: ServerError) { errors[row] = error }

    /// On the sink's thread.
    /// - Parameter error: for the rows that are neither confirmed nor rejected. If it is `permanent`, one of them is at
    ///   fault. Without one they are sent again at once, so some row must have a result.
    func end(_ error: ServerError? = nil) { completion(self, error) }
}
