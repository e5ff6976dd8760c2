package import Buffers
import CPostgreSQL

/// A connection that runs one statement for many rows in one transaction, without blocking. Its owner calls ``advance()``
/// when the socket is ready, and drops it after a thrown error. Confined to one thread.
///
/// Each transaction prepares the statement anew and without a name. So it works behind a pooler, and the parameters' types
/// follow a table that is altered.
package final class PostgreSQLPipeline {
    package enum Event {
        /// ``begin(_:timeout:)`` may follow.
        case connected
        /// ``add(_:)`` and ``commit()`` may follow.
        case prepared
        case committed
        /// The row's number among those that were added; nil if the commit itself has failed.
        case rolledBack(PostgreSQLError, row: Int?)
    }

    private enum State { case connecting, idle, preparing, executing }

    private static let byteaType: Oid = 17

    /// The server holds its results back unless it is asked for them. They show that a slow batch advances.
    package var rowsPerFlush = 128
    /// Whether to wait until the socket is writable, too.
    package private(set) var wantsWrite = true
    /// Rises with each result.
    package private(set) var progress = 0
    private let handle: OpaquePointer
    private var state = State.connecting
    private var added = 0
    private var executed = 0
    private var failure: (error: PostgreSQLError, row: Int?)?
    /// By parameter: 1 for binary, 0 for text.
    private var formats: [Int32] = []
    private var values: [UnsafePointer<CChar>?] = []
    private var lengths: [Int32] = []

    /// Blocks for the look-up of the host's name.
    package init(_ server: PostgreSQLServer) throws(PostgreSQLError) {
        handle = try server.startConnection()
        PQsetErrorVerbosity(handle, PQERRORS_VERBOSE)
        guard PQstatus(handle) != CONNECTION_BAD else { throw PostgreSQLError(connecting: handle) }
    }

    deinit { PQfinish(handle) }

    /// It may change while connecting.
    package var descriptor: Int32 { PQsocket(handle) }
    package var isConnected: Bool { state != .connecting }

    /// - Parameter timeout: after which the server cancels a statement, so that none waits for a lock forever.
    package func begin(_ sql: String, timeout: Duration) throws(PostgreSQLError) {
        assert(state == .idle, "One transaction runs at a time.")
        (state, added, executed, failure) = (.preparing, 0, 0, nil)
        let limit = PostgreSQLQuery.timeout(milliseconds: Int64(timeout / .milliseconds(1)))
        try check(PQsendQueryParams(handle, limit, 0, nil, nil, nil, nil, 0))
        try check(PQsendPrepare(handle, "", sql, 0, nil))
        try check(PQsendDescribePrepared(handle, ""))
        try check(PQsendFlushRequest(handle))
        try flush()
    }

    /// - Parameter next: gives the parameters in order, each followed in memory by a zero byte; nil for NULL.
    /// - Returns: instead of adding the row, the number of a text parameter with a zero byte, at which libpq would cut it.
    package func add(_ next: () -> Bytes?) throws(PostgreSQLError) -> Int? {
        assert(state == .executing, "The statement is prepared.")
        for index in formats.indices {
            let value = next()
            if formats[index] == 0, value?.contains(0) == true { return index + 1 }
            values[index] = value?.baseAddress?.assumingMemoryBound(to: CChar.self)
            lengths[index] = Int32(clamping: value?.count ?? 0)
        }
        try check(PQsendQueryPrepared(handle, "", Int32(formats.count), values, lengths, formats, 0))
        added += 1
        if added % rowsPerFlush == 0 { try check(PQsendFlushRequest(handle)) }
        return nil
    }

    /// The commit itself is sent after the last result, so a transaction that has timed out is rolled back.
    package func commit() throws(PostgreSQLError) {
        try check(added == 0 ? PQpipelineSync(handle) : PQsendFlushRequest(handle))
        try flush()
    }

    private func sync() throws(PostgreSQLError) {
        try check(PQpipelineSync(handle))
        try flush()
    }

    /// - Returns: nil if it waits for the socket again.
    package func advance() throws(PostgreSQLError) -> Event? {
        guard state != .connecting else { return try connect() }
        // The server's last words, such as the reason for a shutdown, precede the end of the stream.
        let isOpen = PQconsumeInput(handle) == 1
        if isOpen { try flush() }
        var nulls = 0
        // A null result ends each statement, and a second one means that none is pending.
        while state != .idle, nulls < 2, PQisBusy(handle) == 0 {
            guard let result = PQgetResult(handle) else {
                nulls += 1
                continue
            }
            defer { PQclear(result) }
            nulls = 0
            progress += 1
            if let event = try state == .preparing ? prepare(result) : execute(result) { return event }
        }
        guard isOpen, PQstatus(handle) == CONNECTION_OK else { throw PostgreSQLError(connection: handle) }
        return nil
    }

    private func connect() throws(PostgreSQLError) -> Event? {
        let status = PQconnectPoll(handle)
        guard status != PGRES_POLLING_FAILED else { throw PostgreSQLError(connecting: handle) }
        wantsWrite = status == PGRES_POLLING_WRITING
        guard status == PGRES_POLLING_OK else { return nil }
        try check(PQsetnonblocking(handle, 1) + 1)
        try check(PQenterPipelineMode(handle))
        state = .idle
        progress += 1
        return .connected
    }

    /// The results are those of the timeout, of the statement and of its description.
    private func prepare(_ result: OpaquePointer) throws(PostgreSQLError) -> Event? {
        guard PQresultStatus(result) != PGRES_FATAL_ERROR else { throw PostgreSQLError(result: result, of: handle) }
        executed += 1
        guard executed == 3 else { return nil }
        // As text, a backslash in a `bytea` would begin an escape sequence.
        formats = (0..<PQnparams(result)).map { PQparamtype(result, $0) == Self.byteaType ? 1 : 0 }
        (values, lengths) = (formats.map { _ in nil }, formats)
        (state, executed) = (.executing, 0)
        return .prepared
    }

    private func execute(_ result: OpaquePointer) throws(PostgreSQLError) -> Event? {
        switch PQresultStatus(result) {
        case PGRES_COMMAND_OK, PGRES_TUPLES_OK:
            executed += 1
            if executed == added { try sync() }
        case PGRES_PIPELINE_ABORTED: break
        case PGRES_FATAL_ERROR:
            let error = PostgreSQLError(result: result, of: handle)
            guard error.kind != .connection else { throw error }
            guard failure == nil else { break }
            failure = (error, executed < added ? executed : nil)
            if executed < added { try sync() }
        // A row's own result says nothing yet: a later error rolls it back.
        case PGRES_PIPELINE_SYNC:
            state = .idle
            guard PQtransactionStatus(handle) == PQTRANS_IDLE else {
                throw PostgreSQLError(.statement, "the statement leaves a transaction open")
            }
            return failure.map { .rolledBack($0.error, row: $0.row) } ?? .committed
        default: throw PostgreSQLError(.statement, "the statement is empty or a COPY")
        }
        return nil
    }

    private func flush() throws(PostgreSQLError) {
        let status = PQflush(handle)
        guard status >= 0 else { throw PostgreSQLError(connection: handle) }
        wantsWrite = status == 1
    }

    private func check(_ status: Int32) throws(PostgreSQLError) {
        guard status == 1 else { throw PostgreSQLError(connection: handle) }
    }
}
