import Buffers
import CMariaDB
import Glibc

/// A connection that is logged in, with its settings and its prepared statements. Every call blocks until ``deadline`` at most,
/// except for the look-up of the host's name and a second of a TLS login. Dropping it never blocks. Confined to one thread at a time.
///
/// After an error that the server has sent, other than of the kind `connection`, it can be used again.
package final class MySQLSession {
    /// Is given the socket about every 50 ms of waiting. If it returns false, the call ends as at its deadline.
    package typealias WaitHandler = (Int32) -> Bool

    package typealias Warning = (isNote: Bool, error: MySQLError)

    /// The server's own limit, `max_prepared_stmt_count`, is shared by all its clients.
    private static let maxStatements = 16

    /// MariaDB and MySQL limit a statement by different variables, and a proxy may hide which of them it stands for.
    private static let variableNames = [
        "max_statement_time", "max_execution_time", "lock_wait_timeout", "innodb_lock_wait_timeout", "wait_timeout",
        "max_allowed_packet", "sql_mode", "max_error_count", "version",
    ]

    /// Those of ``variableNames`` that the server has, as they were at the login.
    package private(set) var variables: [String: String] = [:]
    /// The nanoseconds of its quickest ``run(_:)``.
    package private(set) var roundTrip = Int64.max
    private let handle: MySQLHandle
    /// The one that was used last is last.
    private var statements: [(sql: String, statement: MySQLStatement)] = []

    /// - Parameter deadline: monotonic milliseconds.
    package init(_ server: MySQLServer, autocommit: Bool, deadline: Int64, keepsWaiting: WaitHandler? = nil)
        throws(MySQLError)
    {
        handle = try MySQLDialer.connect(to: server, deadline: deadline, keepsWaiting: keepsWaiting)
        // The server's `init_connect` may have changed both.
        try run("SET NAMES utf8mb4, autocommit = \(autocommit ? 1 : 0)")
        let names = Self.variableNames.map { "'\($0)'" }.joined(separator: ", ")
        for row in try run("SHOW SESSION VARIABLES WHERE Variable_name IN (\(names))") where row.count == 2 {
            variables[row[0]] = row[1]
        }
    }

    package var deadline: Int64 {
        get { handle.deadline }
        set { handle.deadline = newValue }
    }

    /// Between statements, the server sends only the end of the connection.
    package var isClosedByServer: Bool { isReadable }

    package var isReadable: Bool {
        var socket = pollfd(fd: handle.descriptor, events: Int16(POLLIN), revents: 0)
        return socket.fd < 0 || poll(&socket, 1, 0) > 0
    }

    /// As the server's last answer says.
    package var isInTransaction: Bool { handle.pointer.pointee.server_status & UInt32(SERVER_STATUS_IN_TRANS) != 0 }

    /// A limit of the session, unless the user's own is lower.
    package func limit(_ variable: String, atMost limit: Double) -> Double {
        variables[variable].flatMap(Double.init).flatMap { $0 > 0 ? min($0, limit) : nil } ?? limit
    }

    /// Lowers those of these variables that the server has. MySQL's limit for a statement applies only to a SELECT.
    /// - Parameters:
    ///   - seconds: by the names of variables that take whole seconds.
    ///   - others: further assignments.
    package func setLimits(statement milliseconds: Int64, seconds: KeyValuePairs<String, Int64>, others: [String] = [])
        throws(MySQLError)
    {
        let milliseconds = Double(min(max(1, milliseconds), Int64(Int32.max)))
        var limits = seconds.map { ($0.key, "\(Int64(limit($0.key, atMost: Double(max(1, $0.value)))))") }
        limits.append(("max_statement_time", "\(limit("max_statement_time", atMost: milliseconds / 1000))"))
        limits.append(("max_execution_time", "\(Int64(limit("max_execution_time", atMost: milliseconds)))"))
        let assignments = limits.filter { variables[$0.0] != nil }.map { "\($0) = \($1)" } + others
        if !assignments.isEmpty { try run("SET SESSION " + assignments.joined(separator: ", ")) }
    }

    /// Runs a statement that contains nothing of a client's, and whose result is small.
    /// - Returns: its rows. NULL is empty.
    @discardableResult
    package func run(_ sql: String) throws(MySQLError) -> [[String]] {
        let start = MonotonicClock.nanoseconds
        defer { roundTrip = min(roundTrip, MonotonicClock.nanoseconds - start) }
        var results = results(of: sql)
        return try results.next(keepsRows: true).rows ?? []
    }

    /// - Parameter sql: it is sent when the first result is read.
    package func results(of sql: String) -> MySQLResults { MySQLResults(of: sql, handle) }

    /// Runs one statement without waiting for its answer, which is for ``nextAnswer()``.
    package func send(_ sql: String) throws(MySQLError) {
        var failed: Int32 = 0
        sql.withCString {
            handle.complete(mysql_send_query_start(&failed, handle.pointer, $0, UInt(sql.utf8.count))) {
                mysql_send_query_cont(&failed, handle.pointer, $0)
            }
        }
        guard failed == 0 else { throw handle.error }
    }

    /// Reads the answer to the oldest unanswered statement. Until all are answered, the session can only send.
    package func nextAnswer() throws(MySQLError) -> MySQLResults.Result { try MySQLResults(of: nil, handle).answer() }

    /// Lets the text of ``results(of:)`` have several statements.
    package func allowSeveralStatements() throws(MySQLError) {
        let pointer = handle.pointer
        var failed: Int32 = 0
        handle.complete(mysql_set_server_option_start(&failed, pointer, MYSQL_OPTION_MULTI_STATEMENTS_ON)) {
            mysql_set_server_option_cont(&failed, pointer, $0)
        }
        guard failed == 0 else { throw handle.error }
    }

    /// The number of warnings of the last ``run(_:)``.
    package var warningCount: Int { Int(mysql_warning_count(handle.pointer)) }

    /// Those of the last statement. The server keeps only the first `max_error_count`.
    package func warnings() throws(MySQLError) -> [Warning] { Self.warnings(in: try run("SHOW WARNINGS")) }

    /// - Parameter rows: of `SHOW WARNINGS`.
    package static func warnings(in rows: [[String]]) -> [Warning] {
        rows.filter { $0.count == 3 }.map {
            ($0[0] == "Note", MySQLError(code: Int($0[1]) ?? 0, state: "", message: $0[2]))
        }
    }

    /// The statement, prepared such that it can run with these values.
    package func prepare(_ sql: String, for values: MySQLParameters, _ range: Range<Int>) throws(MySQLError)
        -> MySQLStatement
    {
        let statement = try prepare(sql)
        var types = statement.parameterTypes
        let usable = mustPrepareAgain(sql, for: values, range, types: &types) ? try prepare(sql, anew: true) : statement
        usable.parameterTypes = types
        return usable
    }

    /// A statement for each range of values, all valid at once. Nil if that takes too many, for the reasons of
    /// ``mustPrepareAgain(_:for:_:types:)``.
    package func prepare(_ sql: String, forEach ranges: [Range<Int>], of values: MySQLParameters) throws(MySQLError)
        -> [MySQLStatement]?
    {
        guard !isMariaDB else { return Array(repeating: try prepare(sql), count: ranges.count) }
        let texts = ranges.map { "\(sql)\n/* \(values.types(of: $0)) */" }
        guard Set(texts).count <= Self.maxStatements, !keepsExpression(of: sql) else { return nil }
        return try texts.map { text throws(MySQLError) in try prepare(text) }
    }

    private var isMariaDB: Bool { variables["max_statement_time"] != nil }

    private func keepsExpression(of sql: String) -> Bool {
        variables["version"]?.hasPrefix("5.") == true && sql.lowercased().contains("uuid")
    }

    /// MySQL, unlike MariaDB, keeps a parameter's type from an earlier execution: after a number, it would read the text `007`
    /// as 7. MySQL 5 also keeps the value of an expression such as `REPLACE(UUID(), '-', '')`.
    /// - Parameter types: of the values that the statement has run with. These are added, or replace them.
    package func mustPrepareAgain(
        _ sql: String, for values: MySQLParameters, _ range: Range<Int>, types: inout [UInt32?]
    )
        -> Bool
    {
        guard !isMariaDB else { return false }
        guard !values.noteTypes(of: range, in: &types) else { return keepsExpression(of: sql) }
        types = types.map { _ in nil }
        return values.noteTypes(of: range, in: &types)
    }

    /// - Parameter anew: has the server check the statement even if it is prepared already.
    package func prepare(_ sql: String, anew: Bool = false) throws(MySQLError) -> MySQLStatement {
        if let index = statements.lastIndex(where: { $0.sql.utf8.count == sql.utf8.count && $0.sql == sql }) {
            let known = statements.remove(at: index)
            guard anew || known.statement.isStale else {
                statements.append(known)
                return known.statement
            }
            known.statement.close()
        }
        if statements.count == Self.maxStatements { statements.removeFirst().statement.close() }
        let statement = try MySQLStatement(sql, handle)
        statements.append((sql, statement))
        return statement
    }
}
