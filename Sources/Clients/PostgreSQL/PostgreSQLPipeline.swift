package import Buffers
import CPostgreSQL

/// A connection that sends statements without waiting for their results, and never blocks. Its owner calls ``receive()`` and
/// ``nextResult()`` when the socket is ready, and drops it after a thrown error. Confined to one thread.
///
/// No statement has a name, so it works behind a pooler. Each one replaces the one that was prepared.
package final class PostgreSQLPipeline {
    /// The statements up to a ``sync()`` have one result each, in order, and are one transaction unless they say otherwise.
    package enum Result {
        case completed(Effect)
        /// Of ``query(_:_:)``, as text. NULL is empty.
        case rows([[String]])
        /// The types of the prepared statement's parameters, by their OIDs.
        case description([UInt32])
        /// It is an additional result if the commit at a sync has failed.
        case failed(PostgreSQLError)
        /// An earlier statement has failed.
        case skipped
        /// - Parameter needsRollback: a transaction that a statement has begun has failed.
        case synced(needsRollback: Bool)
    }

    /// Whether a statement has changed rows.
    package enum Effect {
        case rows, noRows
        /// Only INSERT, UPDATE, DELETE and MERGE tell.
        case unknown
    }

    /// What the owner expects as the next result.
    package enum Expectation {
        case completion, rows, description
        /// A ``sync()`` within an explicit transaction. It only ends the skipping after an error, and counts as completed.
        case innerSync
    }

    /// The values of one execution. They are borrowed.
    package struct Parameters {
        fileprivate let types: [Oid]
        /// 1 for binary, 0 for text.
        fileprivate let formats: [Int32]
        fileprivate var values: [UnsafePointer<CChar>?]
        fileprivate var lengths: [Int32]

        package init(types: [UInt32], isBinary: [Bool]) {
            self.types = types
            formats = isBinary.map { $0 ? 1 : 0 }
            values = types.map { _ in nil }
            lengths = formats
        }

        /// - Parameter value: nil for NULL. A text is followed in memory by a zero byte, and has none itself.
        package mutating func set(_ index: Int, to value: Bytes?) {
            values[index] = value?.baseAddress?.assumingMemoryBound(to: CChar.self)
            lengths[index] = Int32(clamping: value?.count ?? 0)
        }
    }

    /// Whether to wait until the socket is writable, too.
    package private(set) var wantsWrite = false
    /// Rises with each result.
    package private(set) var progress = 1
    private let handle: OpaquePointer
    private var isOpen = true

    init(_ handle: OpaquePointer) { self.handle = handle }

    deinit { PQfinish(handle) }

    package var descriptor: Int32 { PQsocket(handle) }

    // MARK: Sending

    package func query(_ sql: String, _ parameters: [String] = []) throws(PostgreSQLError) {
        try check(
            withCStrings(parameters.map { Array($0.utf8) }) {
                PQsendQueryParams(handle, sql, Int32(parameters.count), nil, $0, nil, nil, 0)
            })
    }

    /// It has two results; the second is the description.
    package func prepare(_ sql: String) throws(PostgreSQLError) {
        try check(PQsendPrepare(handle, "", sql, 0, nil))
        try check(PQsendDescribePrepared(handle, ""))
    }

    package func executePrepared(_ row: Parameters) throws(PostgreSQLError) {
        try check(PQsendQueryPrepared(handle, "", Int32(row.types.count), row.values, row.lengths, row.formats, 0))
    }

    package func execute(_ sql: String, _ row: Parameters) throws(PostgreSQLError) {
        try check(
            PQsendQueryParams(handle, sql, Int32(row.types.count), row.types, row.values, row.lengths, row.formats, 0))
    }

    /// The server holds its results back unless it is asked for them.
    package func requestResults() throws(PostgreSQLError) { try check(PQsendFlushRequest(handle)) }

    /// Commits, unless a statement has failed.
    package func sync() throws(PostgreSQLError) { try check(PQpipelineSync(handle)) }

    /// Writes as much as the socket takes.
    package func flush() throws(PostgreSQLError) {
        let status = PQflush(handle)
        guard status >= 0 else { throw PostgreSQLError(connection: handle) }
        wantsWrite = status == 1
    }

    // MARK: Receiving

    package func receive() throws(PostgreSQLError) {
        isOpen = PQconsumeInput(handle) == 1
        if isOpen { try flush() }
    }

    /// - Returns: nil if it waits for the socket again.
    package func nextResult(_ expected: Expectation) throws(PostgreSQLError) -> Result? {
        var nulls = 0
        // A null result ends each statement, and a second one means that none is pending.
        while nulls < 2, PQisBusy(handle) == 0 {
            guard let result = PQgetResult(handle) else {
                nulls += 1
                continue
            }
            defer { PQclear(result) }
            progress += 1
            return try read(result, expected)
        }
        // The server's last words, such as the reason for a shutdown, precede the end of the stream.
        guard isOpen, PQstatus(handle) == CONNECTION_OK else { throw PostgreSQLError(connection: handle) }
        return nil
    }

    private func read(_ result: OpaquePointer, _ expected: Expectation) throws(PostgreSQLError) -> Result {
        switch PQresultStatus(result) {
        case PGRES_COMMAND_OK, PGRES_TUPLES_OK:
            switch expected {
            case .completion, .innerSync: return .completed(Self.effect(result))
            case .description: return .description((0..<PQnparams(result)).map { PQparamtype(result, $0) })
            case .rows:
                return .rows(
                    (0..<PQntuples(result)).map { row in
                        (0..<PQnfields(result)).map { String(cString: PQgetvalue(result, row, $0)) }
                    })
            }
        case PGRES_PIPELINE_ABORTED: return .skipped
        case PGRES_FATAL_ERROR:
            let error = PostgreSQLError(result: result, of: handle)
            guard error.kind != .connection else { throw error }
            return .failed(error)
        case PGRES_PIPELINE_SYNC where expected == .innerSync: return .completed(.unknown)
        case PGRES_PIPELINE_SYNC:
            let status = PQtransactionStatus(handle)
            guard status == PQTRANS_IDLE || status == PQTRANS_INERROR else {
                throw PostgreSQLError(.statement, "the statement leaves a transaction open")
            }
            return .synced(needsRollback: status == PQTRANS_INERROR)
        default: throw PostgreSQLError(.statement, "the statement is empty or a COPY")
        }
    }

    /// Reads a command tag such as `INSERT 0 1`.
    private static func effect(_ result: OpaquePointer) -> Effect {
        guard let start = PQcmdStatus(result) else { return .unknown }
        let tag = UnsafeRawPointer(start).assumingMemoryBound(to: UInt8.self)
        var count = 0
        while tag[count] != 0 { count += 1 }
        guard count > 2, (0x30...0x39).contains(tag[count - 1]) else { return .unknown }
        switch (tag[0], tag[1]) {
        // Of the tags with a count, INSERT, UPDATE, DELETE and MERGE; not SELECT, MOVE, FETCH or COPY.
        case (UInt8(ascii: "I"), _), (UInt8(ascii: "U"), _), (UInt8(ascii: "D"), _),
            (UInt8(ascii: "M"), UInt8(ascii: "E")):
            return tag[count - 2] == UInt8(ascii: " ") && tag[count - 1] == UInt8(ascii: "0") ? .noRows : .rows
        default: return .unknown
        }
    }

    private func check(_ status: Int32) throws(PostgreSQLError) {
        guard status == 1 else { throw PostgreSQLError(connection: handle) }
    }
}
