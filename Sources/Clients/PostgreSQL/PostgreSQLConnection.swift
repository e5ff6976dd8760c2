import Buffers
import CPostgreSQL
import Glibc

/// One connection to a server. Every call blocks until its deadline at most, except for the look-up of the host's name.
/// Deadlines are monotonic milliseconds. Confined to one thread.
///
/// Each call is one transaction with an unnamed statement, and leaves nothing in the session. So it works behind a pooler
/// that gives each transaction another server connection.
///
/// After an error that concerns a value the connection can be used again; after any other it must be dropped.
package final class PostgreSQLConnection {
    /// The values as text by column name, without the nulls.
    package typealias Row = [String: String]

    private struct StatementResult {
        var columns: [String] = []
        var rows: [Row] = []
        /// An error that concerns a value.
        var failure: PostgreSQLError?
    }

    package static let maxRows = 10_000
    package static let maxResultBytes = 4 << 20

    private let handle: OpaquePointer

    /// Connects to a writable server, or to a read-only one if there is none.
    package init(_ server: PostgreSQLServer, deadline: Int64) throws(PostgreSQLError) {
        let dialer = try PostgreSQLDialer(server, limit: .deadline(deadline), acceptsReadOnly: true)
        handle = try dialer.waitForConnection()
    }

    deinit { PQfinish(handle) }

    /// Waits until a server answers. A pooler in session mode accepts more connections than it has servers for, and lets
    /// them wait.
    /// - Parameter keepsWaiting: asked after each `interval` milliseconds.
    /// - Returns: false if it has said no; the connection must be dropped then.
    package func awaitServer(deadline: Int64, interval: Int64, keepsWaiting: () -> Bool) throws(PostgreSQLError) -> Bool
    {
        try send(deadline) { 1 }
        var descriptor = pollfd(fd: PQsocket(handle), events: Int16(POLLIN), revents: 0)
        while PQisBusy(handle) == 1, case let left = deadline - MonotonicClock.milliseconds, left > 0,
            poll(&descriptor, 1, Int32(clamping: min(left, interval))) == 0
        {
            guard keepsWaiting() else { return false }
        }
        try readPreamble(deadline)
        try end(deadline)
        return true
    }

    /// Checks that the server accepts the query and that its result has the required columns, without running it.
    package func validate(_ query: PostgreSQLQuery, deadline: Int64) throws(PostgreSQLError) {
        try begin(deadline) { PQsendPrepare(handle, "", query.sql, 0, nil) & PQsendDescribePrepared(handle, "") }
        try readPreamble(deadline)
        let columns = try readStatement(deadline).columns
        try end(deadline)
        try query.check(columns: columns)
    }

    package func rows(of query: PostgreSQLQuery, _ parameters: [[UInt8]?], deadline: Int64) throws(PostgreSQLError)
        -> [Row]
    {
        // libpq would cut the value there.
        guard !parameters.contains(where: { $0?.contains(0) == true }) else {
            throw PostgreSQLError(.parameter, "a value contains a zero byte")
        }
        try begin(deadline) {
            withCStrings(parameters) {
                PQsendQueryParams(handle, query.sql, Int32(parameters.count), nil, $0, nil, nil, 0)
            }
        }
        // Row by row, so that a result beyond the bounds is never in memory.
        try check(PQsetSingleRowMode(handle))
        let result = try readStatement(deadline)
        try end(deadline)
        if let failure = result.failure { throw failure }
        try query.check(columns: result.columns)
        return result.rows
    }

    private func begin(_ deadline: Int64, statements: () -> Int32) throws(PostgreSQLError) {
        try send(deadline, statements: statements)
        try readPreamble(deadline)
    }

    /// Sends a whole transaction. Its first statement passes the deadline to the server, where a query that waits for a
    /// lock would otherwise outlive the connection.
    /// - Parameter statements: queues the others, and returns libpq's status.
    private func send(_ deadline: Int64, statements: () -> Int32) throws(PostgreSQLError) {
        let limit = PostgreSQLQuery.timeout(milliseconds: deadline - MonotonicClock.milliseconds)
        try check(PQsendQueryParams(handle, limit, 0, nil, nil, nil, nil, 0))
        try check(statements())
        try check(PQpipelineSync(handle))
        try flush(deadline)
    }

    /// Reads the result of a statement that has no parameters, so that none of its errors concerns a value.
    private func readPreamble(_ deadline: Int64) throws(PostgreSQLError) {
        if let failure = try readStatement(deadline).failure { throw PostgreSQLError(.statement, failure.description) }
    }

    private func end(_ deadline: Int64) throws(PostgreSQLError) {
        guard let result = try nextResult(deadline) else { throw PostgreSQLError(connection: handle) }
        defer { PQclear(result) }
        guard PQresultStatus(result) == PGRES_PIPELINE_SYNC else {
            throw PostgreSQLError(.statement, PostgreSQLError(result: result, of: handle).description)
        }
    }

    private func readStatement(_ deadline: Int64) throws(PostgreSQLError) -> StatementResult {
        var statement = StatementResult()
        var bytes = 0
        while let result = try nextResult(deadline) {
            defer { PQclear(result) }
            switch PQresultStatus(result) {
            case PGRES_COMMAND_OK, PGRES_TUPLES_OK:
                statement.columns = (0..<PQnfields(result)).map { String(cString: PQfname(result, $0)) }
            case PGRES_SINGLE_TUPLE:
                let row = Self.row(result)
                bytes += row.values.reduce(0) { $0 + $1.utf8.count }
                guard statement.rows.count < Self.maxRows, bytes <= Self.maxResultBytes else {
                    throw PostgreSQLError(.statement, "the result has more than \(Self.maxRows) rows or 4 MiB")
                }
                statement.rows.append(row)
            case PGRES_FATAL_ERROR:
                let error = PostgreSQLError(result: result, of: handle)
                guard error.concernsValue else { throw error }
                statement.failure = error
            default: throw PostgreSQLError(.statement, "the statement is not a query")
            }
        }
        return statement
    }

    private func check(_ status: Int32) throws(PostgreSQLError) {
        guard status == 1 else { throw PostgreSQLError(connection: handle) }
    }

    private func flush(_ deadline: Int64) throws(PostgreSQLError) {
        while case let status = PQflush(handle), status != 0 {
            guard status == 1 else { throw PostgreSQLError(connection: handle) }
            try wait(for: POLLIN | POLLOUT, deadline)
            guard PQconsumeInput(handle) == 1 else { throw PostgreSQLError(connection: handle) }
        }
    }

    private func nextResult(_ deadline: Int64) throws(PostgreSQLError) -> OpaquePointer? {
        while PQisBusy(handle) == 1 {
            try wait(for: POLLIN, deadline)
            guard PQconsumeInput(handle) == 1 else { throw PostgreSQLError(connection: handle) }
        }
        return PQgetResult(handle)
    }

    private func wait(for events: Int32, _ deadline: Int64) throws(PostgreSQLError) {
        var descriptor = pollfd(fd: PQsocket(handle), events: Int16(events), revents: 0)
        guard descriptor.fd >= 0 else { throw PostgreSQLError(connection: handle) }
        while case let left = deadline - MonotonicClock.milliseconds, left > 0 {
            if poll(&descriptor, 1, Int32(clamping: left)) > 0 { return }
        }
        throw .timeout
    }

    private static func row(_ result: OpaquePointer) -> Row {
        var row = Row()
        for column in 0..<PQnfields(result) where PQgetisnull(result, 0, column) == 0 {
            row[String(cString: PQfname(result, column))] = String(cString: PQgetvalue(result, 0, column))
        }
        return row
    }
}
