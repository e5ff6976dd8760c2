import Buffers
import CPostgreSQL
import ConfigSchema
import Glibc

/// One connection to a server. Every call blocks until its deadline at most, except for the look-up of the host's name.
/// Deadlines are monotonic milliseconds. Confined to one thread.
///
/// After an error of the kind `data` the connection can be used again; after any other it must be dropped.
package final class PostgreSQLConnection {
    /// The values as text by column name, without the nulls.
    package typealias Row = [String: String]

    package static let maxRows = 10_000
    package static let maxResultBytes = 4 << 20

    private let handle: OpaquePointer

    package init(_ server: PostgreSQLServer, deadline: Int64) throws(PostgreSQLError) {
        handle = try server.startConnection()
        var status = PQstatus(handle) == CONNECTION_BAD ? PGRES_POLLING_FAILED : PGRES_POLLING_WRITING
        while status != PGRES_POLLING_OK {
            guard status != PGRES_POLLING_FAILED else { throw PostgreSQLError(connection: handle) }
            try wait(for: status == PGRES_POLLING_READING ? POLLIN : POLLOUT, deadline)
            status = PQconnectPoll(handle)
        }
        guard PQsetnonblocking(handle, 1) == 0 else { throw PostgreSQLError(connection: handle) }
    }

    deinit { PQfinish(handle) }

    /// - Parameter name: empty only checks the statement.
    package func prepare(_ sql: String, named name: String, deadline: Int64) throws(PostgreSQLError) {
        _ = try results(of: PQsendPrepare(handle, name, sql, 0, nil), deadline)
    }

    package func rows(prepared name: String, _ parameters: [[UInt8]], deadline: Int64) throws(PostgreSQLError) -> [Row]
    {
        try run(parameters, deadline) { PQsendQueryPrepared(handle, name, Int32(parameters.count), $0, nil, nil, 0) }
    }

    package func rows(of sql: String, _ parameters: [[UInt8]], deadline: Int64) throws(PostgreSQLError) -> [Row] {
        try run(parameters, deadline) { PQsendQueryParams(handle, sql, Int32(parameters.count), nil, $0, nil, nil, 0) }
    }

    private func run(
        _ parameters: [[UInt8]], _ deadline: Int64, send: (UnsafePointer<UnsafePointer<CChar>?>) -> Int32
    ) throws(PostgreSQLError) -> [Row] {
        // libpq would cut the value there.
        guard !parameters.contains(where: { $0.contains(0) }) else {
            throw PostgreSQLError(.parameter, "a value contains a zero byte")
        }
        let status = withCStrings(parameters, send)
        // Row by row, so that a result beyond the bounds is never in memory.
        if status == 1 { PQsetSingleRowMode(handle) }
        return try results(of: status, deadline)
    }

    /// - Parameter status: of the function that has sent the statement.
    private func results(of status: Int32, _ deadline: Int64) throws(PostgreSQLError) -> [Row] {
        guard status == 1 else { throw PostgreSQLError(connection: handle) }
        try flush(deadline)
        var rows: [Row] = []
        var bytes = 0
        var failure: PostgreSQLError?
        while let result = try nextResult(deadline) {
            defer { PQclear(result) }
            switch PQresultStatus(result) {
            case PGRES_COMMAND_OK, PGRES_TUPLES_OK: continue
            case PGRES_SINGLE_TUPLE:
                let row = Self.row(result)
                bytes += row.values.reduce(0) { $0 + $1.utf8.count }
                guard rows.count < Self.maxRows, bytes <= Self.maxResultBytes else {
                    throw PostgreSQLError(.statement, "the result has more than \(Self.maxRows) rows or 4 MiB")
                }
                rows.append(row)
            case PGRES_FATAL_ERROR:
                let error = PostgreSQLError(result: result, of: handle)
                guard error.concernsValue else { throw error }
                failure = error
            default: throw PostgreSQLError(.statement, "the statement is not a query")
            }
        }
        if let failure { throw failure }
        return rows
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
