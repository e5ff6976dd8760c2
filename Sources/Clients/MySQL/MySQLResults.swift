import CMariaDB

/// The results of statements that are sent as one text. The server stops at the first error. All results must be read before
/// the session is used again.
package struct MySQLResults {
    package struct Result {
        /// Nil if the statement has answered with a count of rows. A NULL is an empty string.
        package var rows: [[String]]?
        package var outcome = MySQLStatement.Outcome()
    }

    private static let malformedPacketCode: UInt32 = 2027

    private let handle: MySQLHandle
    /// Nil once the text has been sent.
    private var sql: String?

    /// - Parameter sql: nil for the answer to a request that has been sent.
    init(of sql: String?, _ handle: MySQLHandle) {
        self.sql = sql
        self.handle = handle
    }

    /// - Parameter keepsRows: otherwise a result with rows is read, and seems empty.
    package mutating func next(keepsRows: Bool = false) throws(MySQLError) -> Result {
        try readHeader()
        return try readBody(keepsRows: keepsRows)
    }

    /// The only result of the oldest request that is unanswered.
    func answer() throws(MySQLError) -> Result {
        var failed: my_bool = 0
        handle.complete(mysql_read_query_result_start(&failed, handle.pointer)) {
            mysql_read_query_result_cont(&failed, handle.pointer, $0)
        }
        guard failed == 0 else { throw failure }
        return try readBody(keepsRows: true)
    }

    private func readBody(keepsRows: Bool) throws(MySQLError) -> Result {
        let pointer = handle.pointer
        var result = Result()
        if mysql_field_count(pointer) > 0 {
            result.rows = try readRows(keeps: keepsRows)
        } else {
            result.outcome.affectedRows = Int(clamping: mysql_affected_rows(pointer))
        }
        result.outcome.warningCount = Int(mysql_warning_count(pointer))
        return result
    }

    private mutating func readHeader() throws(MySQLError) {
        let (handle, pointer) = (handle, handle.pointer)
        var failed: Int32 = 0
        if let sql = sql.take() {
            sql.withCString {
                handle.complete(mysql_real_query_start(&failed, pointer, $0, UInt(sql.utf8.count))) {
                    mysql_real_query_cont(&failed, pointer, $0)
                }
            }
        } else {
            guard mysql_more_results(pointer) != 0 else {
                throw MySQLError(.connection, "the server has not answered each statement")
            }
            handle.complete(mysql_next_result_start(&failed, pointer)) { mysql_next_result_cont(&failed, pointer, $0) }
        }
        guard failed == 0 else { throw failure }
    }

    /// Row by row, so that discarded ones are never in memory together.
    private func readRows(keeps: Bool) throws(MySQLError) -> [[String]] {
        let count = Int(mysql_field_count(handle.pointer))
        guard let result = mysql_use_result(handle.pointer) else { throw failure }
        defer { mysql_free_result(result) }
        var rows: [[String]] = []
        while true {
            var row: MYSQL_ROW?
            handle.complete(mysql_fetch_row_start(&row, result)) { mysql_fetch_row_cont(&row, result, $0) }
            guard let row else { break }
            if keeps { rows.append((0..<count).map { row[$0].map { String(cString: $0) } ?? "" }) }
        }
        guard mysql_errno(handle.pointer) == 0 else { throw failure }
        return rows
    }

    private var failure: MySQLError {
        let isMalformed = !handle.isAborted && mysql_errno(handle.pointer) == Self.malformedPacketCode
        return (isMalformed ? handle.errorInLastPacket : nil) ?? handle.error
    }
}
