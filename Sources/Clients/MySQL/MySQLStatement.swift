import CMariaDB

/// A prepared statement of a ``MySQLSession``. It is valid until the session's next `prepare`.
package final class MySQLStatement {
    package struct Outcome {
        /// The rows that it has matched; nil if it has given a result instead.
        package internal(set) var affectedRows: Int?
        package internal(set) var warningCount = 0

        package init() {}
    }

    /// The library's error for a result whose number of columns has changed, and the server's for a lost statement.
    private static let stalenessCodes: Set<UInt32> = [2057, 1615, 1243]
    private static let malformedPacketCode: UInt32 = 2027

    /// As they were when it was prepared.
    let columns: [String]
    /// It has to be prepared again, since its tables may have changed.
    private(set) var isStale = false
    /// The last execution has failed only for that.
    private(set) var failedAsStale = false
    /// Of the values that it has run with.
    var parameterTypes: [UInt32?]
    private let handle: MySQLHandle
    private let pointer: UnsafeMutablePointer<MYSQL_STMT>
    private var binds: [MYSQL_BIND]

    init(_ sql: String, _ handle: MySQLHandle) throws(MySQLError) {
        let pointer = try handle.makeStatement()
        var failed: Int32 = 0
        sql.withCString {
            handle.complete(mysql_stmt_prepare_start(&failed, pointer, $0, UInt(sql.utf8.count))) {
                mysql_stmt_prepare_cont(&failed, pointer, $0)
            }
        }
        guard failed == 0 else {
            defer { handle.close(pointer) }
            throw Self.error(of: pointer, handle)
        }
        self.handle = handle
        self.pointer = pointer
        columns = Self.names(pointer.pointee.fields, count: mysql_stmt_field_count(pointer))
        binds = Array(repeating: MYSQL_BIND(), count: Int(mysql_stmt_param_count(pointer)))
        parameterTypes = binds.map { _ in nil }
    }

    func close() { handle.close(pointer) }

    /// Runs it with some of the values, and discards its results.
    package func execute(_ values: MySQLParameters, _ range: Range<Int>) throws(MySQLError) -> Outcome {
        try execute(values, range, into: nil)
    }

    /// Runs it without waiting for its answer, which is for ``MySQLSession/nextAnswer()``. It must not return rows.
    package func send(_ values: MySQLParameters, _ range: Range<Int>) throws(MySQLError) {
        var (on, off): (my_bool, my_bool) = (1, 0)
        mysql_options(handle.pointer, MARIADB_OPT_SKIP_READ_RESPONSE, &on)
        defer { mysql_options(handle.pointer, MARIADB_OPT_SKIP_READ_RESPONSE, &off) }
        try request(values, range)
    }

    /// - Parameter result: gets the first result.
    func execute(_ values: MySQLParameters, _ range: Range<Int>, into result: MySQLResult?) throws(MySQLError)
        -> Outcome
    {
        try request(values, range)
        return try readResults(into: result)
    }

    private func request(_ values: MySQLParameters, _ range: Range<Int>) throws(MySQLError) {
        guard range.count == binds.count else {
            throw MySQLError(
                .statement, "the server finds \(binds.count) parameters in a statement with \(range.count)")
        }
        var failed: Int32 = 0
        binds.withUnsafeMutableBufferPointer { [handle, pointer] binds in
            func run() {
                handle.complete(mysql_stmt_execute_start(&failed, pointer)) {
                    mysql_stmt_execute_cont(&failed, pointer, $0)
                }
            }
            guard let first = binds.baseAddress, !binds.isEmpty else { return run() }
            values.bind(range, to: first) {
                if mysql_stmt_bind_param(pointer, first) == 0 { run() } else { failed = 1 }
            }
        }
        guard failed == 0 else { throw failure() }
    }

    /// A procedure has several results, and then a status.
    private func readResults(into result: MySQLResult?) throws(MySQLError) -> Outcome {
        var outcome = Outcome()
        var hasResult = false
        while true {
            if mysql_stmt_field_count(pointer) > 0 {
                outcome.warningCount = try readRows(into: exchange(&hasResult, with: true) ? nil : result)
            } else {
                outcome.affectedRows = hasResult ? nil : Int(clamping: mysql_stmt_affected_rows(pointer))
                outcome.warningCount = Int(mysql_warning_count(handle.pointer))
            }
            guard mysql_stmt_more_results(pointer) != 0 else { return outcome }
            var failed: Int32 = 0
            handle.complete(mysql_stmt_next_result_start(&failed, pointer)) {
                mysql_stmt_next_result_cont(&failed, pointer, $0)
            }
            guard failed == 0 else { throw failure() }
        }
    }

    /// Row by row, so that a result beyond the bounds is never in memory.
    /// - Returns: the number of warnings.
    private func readRows(into result: MySQLResult?) throws(MySQLError) -> Int {
        // The statement keeps the old names after a table was altered. The connection has those of this result.
        let names = Self.names(handle.pointer.pointee.fields, count: mysql_field_count(handle.pointer))
        if !columns.isEmpty, names != columns { isStale = true }
        try result?.begin(columns: names, of: pointer)
        while true {
            var status: Int32 = 0
            handle.complete(mysql_stmt_fetch_start(&status, pointer)) { mysql_stmt_fetch_cont(&status, pointer, $0) }
            guard status != MYSQL_NO_DATA else { break }
            guard status == 0 || status == MYSQL_DATA_TRUNCATED else { throw failure() }
            try result?.appendRow(of: pointer)
        }
        // The library does not read the count in the packet that ends the rows.
        guard let end = handle.pointer.pointee.net.read_pos, end[0] == 0xFE else { return 0 }
        return Int(end[1]) | Int(end[2]) << 8
    }

    private func failure() -> MySQLError {
        failedAsStale = Self.stalenessCodes.contains(mysql_stmt_errno(pointer))
        let error = Self.error(of: pointer, handle)
        // A missing table or column is then reported as a fault of the statement, and not of the values.
        if failedAsStale || error.state.hasPrefix("42") { isStale = true }
        return error
    }

    private static func error(of pointer: UnsafeMutablePointer<MYSQL_STMT>, _ handle: MySQLHandle) -> MySQLError {
        guard !handle.isAborted, mysql_stmt_errno(pointer) != 0 else { return handle.error }
        if mysql_stmt_errno(pointer) == malformedPacketCode, let raised = handle.errorInLastPacket { return raised }
        return MySQLError(
            code: Int(mysql_stmt_errno(pointer)), state: String(cString: mysql_stmt_sqlstate(pointer)),
            message: String(cString: mysql_stmt_error(pointer)))
    }

    private static func names(_ fields: UnsafeMutablePointer<MYSQL_FIELD>?, count: UInt32) -> [String] {
        UnsafeBufferPointer(start: fields, count: fields == nil ? 0 : Int(count)).map {
            $0.name.map { String(cString: $0) } ?? ""
        }
    }
}
