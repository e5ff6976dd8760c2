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
    /// Whether a transfer may lock what other clients need, so that it should be short.
    var holdsLocks: Bool { get }
    /// The ``Transfer/confirmations`` of the running transfer, wherever its results are at present.
    func confirmations(of transfer: Transfer) -> Transfer.Confirmations
    /// The running transfer may end without sending its other rows.
    func interrupt()
    /// See ``Sink/idleState``.
    var idleState: QueueHealth.Connection? { get }
    /// Called during a transfer, for what no descriptor announces.
    /// - Returns: the nanoseconds until it is to be called again; nil if there is no need.
    func poll() -> Int64?
}

extension ServerConnection {
    var holdsLocks: Bool { false }
    func confirmations(of transfer: Transfer) -> Transfer.Confirmations { transfer.confirmations }
    func interrupt() {}
    var idleState: QueueHealth.Connection? { nil }
    func poll() -> Int64? { nil }
}

struct ConnectionStatus: Sendable {
    var isConnected: Bool
    /// Changes with each answer of the server.
    var progress: Int
    /// The bytes that the server's host has acknowledged; see ``TCPCounters``. It may begin again with a new connection.
    var sentBytes = 0
    /// What may explain a timeout.
    var lastProblem: String?
    /// It applies the timeout itself: while it connects, to each of several addresses, or to all of an HTTP request.
    var timesOwnConnect = false
}

/// Why a server has not taken rows.
struct ServerError: Error, Sendable {
    /// Whose fault a `permanent` verdict is. A fault of the server's side, such as a new column, refuses all rows, and must not
    /// make them dead letters.
    enum Culprit {
        /// The error shows it, as by naming a value or a size.
        case row
        /// See ``Verdict/Fault/invalid``.
        case likelyRow
        /// See ``Verdict/Fault/unexplained``.
        case unknown
        /// See ``Verdict/Fault/refused``.
        case likelyServer
    }

    /// Its reason goes to logs and alarms, so it quotes no row.
    var verdict: Verdict
    /// What dead letters are grouped by, such as `SQLSTATE 23505`; nil if the server has not answered.
    var code: String?
    /// The server's own words, which may quote the row.
    var message = ""
    var culprit = Culprit.row
    /// The action has one target, and the server refuses it.
    var refusesOnlyTarget = false
    /// The server has undone the rows in favour of another transaction. Fewer rows are less likely to meet one.
    var isConflict = false

    var isRefusal: Bool { if case .permanent = verdict { true } else { false } }

    /// Whether a connection may store later rows of the transfer after this refusal.
    var isSkippable: Bool { isRefusal && (culprit == .row || culprit == .likelyRow) }

    /// Whether it is for ``Transfer/reject(_:_:)``.
    var concernsOneRow: Bool { if case .obstructed = verdict { true } else { isRefusal } }

    /// A refusal as the worker is to judge it.
    var inDoubt: ServerError {
        var error = self
        let reason = verdict.reason ?? ""
        error.verdict =
            switch culprit {
            case .row: verdict
            case .likelyRow: .paused(reason: reason, fault: .invalid)
            case .unknown: .paused(reason: reason, fault: .unexplained)
            case .likelyServer: .paused(reason: reason, fault: .refused)
            }
        return error
    }

    func masked(by mask: SecretMask) -> ServerError {
        var error = self
        error.message = mask.masking(message)
        error.verdict =
            switch verdict {
            case .delivered: .delivered
            case .retryable(let reason, let after, let fault):
                .retryable(reason: mask.masking(reason), after: after, fault: fault)
            case .paused(let reason, let after, let fault):
                .paused(reason: mask.masking(reason), after: after, fault: fault)
            case .obstructed(let reason): .obstructed(reason: mask.masking(reason))
            case .permanent(let reason): .permanent(reason: mask.masking(reason))
            }
        return error
    }

    static func noConnection(_ reason: String) -> ServerError {
        ServerError(verdict: .retryable(reason: reason, fault: .noConnection))
    }
}

/// Rows on their way to a server. They are valid until it ends or the connection is closed.
///
/// `@unchecked Sendable`: until then it belongs to the connection, which may lend it to another thread.
final class Transfer: @unchecked Sendable {
    typealias Confirmations = [(row: Int, remark: RowRemark?)]

    let rows: [RowFrame]
    private(set) var isConfirmed: [Bool]
    /// Of single rows: a `permanent` or an `obstructed` verdict.
    private(set) var errors: [Int: ServerError] = [:]
    private(set) var remarks: [Int: RowRemark] = [:]
    /// Of the rows as they are stored, which is about what is sent.
    private(set) lazy var bytes = rows.reduce(0) { $0 + $1.requestLength }
    private let mask: SecretMask
    private let completion: (Transfer, ServerError?) -> Void

    /// - Parameter mask: for its errors, since servers quote user names, databases and commands.
    init(_ rows: [RowFrame], mask: SecretMask, completion: @escaping (Transfer, ServerError?) -> Void) {
        self.rows = rows
        self.mask = mask
        self.completion = completion
        isConfirmed = Array(repeating: false, count: rows.count)
    }

    func confirm(_ row: Int) { isConfirmed[row] = true }

    /// The row has ended without a refusal, and is not an ordinary success.
    func confirm(_ row: Int, as remark: RowRemark) {
        isConfirmed[row] = true
        remarks[row] = remark
    }

    func confirm(_ row: Int, isUnaffected: Bool) {
        if isUnaffected { confirm(row, as: .unaffected) } else { confirm(row) }
    }

    /// The rows that are confirmed so far.
    var confirmations: Confirmations { rows.indices.filter { isConfirmed[$0] }.map { ($0, remarks[$0]) } }

    func hasResult(_ row: Int) -> Bool { isConfirmed[row] || errors[row] != nil }

    func reject(_ row: Int, _ error: ServerError) { errors[row] = error.masked(by: mask) }

    /// On the sink's thread.
    /// - Parameter error: for the rows that are neither confirmed nor rejected. If it is `permanent`, one of them is at
    ///   fault. Without one they are sent again at once, so some row must have a result.
    func end(_ error: ServerError? = nil) { completion(self, error?.masked(by: mask)) }
}
