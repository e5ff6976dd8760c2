import CMariaDB

/// Collects the rows of a prepared statement as text, within bounds. The library converts numbers and times.
final class MySQLResult {
    /// What the library writes for one value.
    private struct Cell {
        var length: UInt = 0
        var isNull: my_bool = 0
        var isTruncated: my_bool = 0
    }

    private static let maxRows = 10_000
    private static let maxBytes = 4 << 20
    /// Any number fits. A longer value is fetched by itself.
    private static let cellBytes = 512

    private(set) var columns: [String] = []
    private(set) var rows: [MySQLConnection.Row] = []
    private var bytes = 0
    private var cells = UnsafeMutableBufferPointer<Cell>(start: nil, count: 0)
    private var texts: UnsafeMutablePointer<UInt8>?

    deinit {
        cells.deallocate()
        texts?.deallocate()
    }

    func begin(columns: [String], of statement: UnsafeMutablePointer<MYSQL_STMT>) throws(MySQLError) {
        assert(texts == nil, "It takes one result.")
        guard columns.count == mysql_stmt_field_count(statement) else { throw Self.unreadable }
        self.columns = columns
        cells = .allocate(capacity: columns.count)
        cells.initialize(repeating: Cell())
        texts = .allocate(capacity: columns.count * Self.cellBytes)
        var binds = columns.indices.map { bind($0, to: texts?.advanced(by: $0 * Self.cellBytes), Self.cellBytes) }
        guard mysql_stmt_bind_result(statement, &binds) == 0 else { throw Self.unreadable }
    }

    /// After the statement has fetched a row.
    func appendRow(of statement: UnsafeMutablePointer<MYSQL_STMT>) throws(MySQLError) {
        guard rows.count < Self.maxRows else { throw Self.tooLarge }
        var row = MySQLConnection.Row()
        for column in columns.indices where cells[column].isNull == 0 {
            let value = try value(column, of: statement)
            let isBits = statement.pointee.fields[column].type == MYSQL_TYPE_BIT
            row[columns[column]] =
                isBits ? String(value.reduce(0) { $0 << 8 | UInt64($1) }) : String(decoding: value, as: UTF8.self)
        }
        rows.append(row)
    }

    private static let unreadable = MySQLError(.statement, "the result cannot be read")
    private static let tooLarge = MySQLError(.statement, "the result has more than \(maxRows) rows or 4 MiB")

    private func value(_ column: Int, of statement: UnsafeMutablePointer<MYSQL_STMT>) throws(MySQLError) -> [UInt8] {
        let length = Int(clamping: cells[column].length)
        guard length <= Self.maxBytes - bytes else { throw Self.tooLarge }
        bytes += length
        guard length > Self.cellBytes else {
            return Array(UnsafeBufferPointer(start: texts?.advanced(by: column * Self.cellBytes), count: length))
        }
        var value = [UInt8](repeating: 0, count: length)
        let failed = value.withUnsafeMutableBufferPointer {
            var bind = bind(column, to: $0.baseAddress, length)
            return mysql_stmt_fetch_column(statement, &bind, UInt32(column), 0)
        }
        guard failed == 0 else { throw Self.unreadable }
        return value
    }

    private func bind(_ column: Int, to buffer: UnsafeMutablePointer<UInt8>?, _ capacity: Int) -> MYSQL_BIND {
        let cell = cells.baseAddress?.advanced(by: column)
        var bind = MYSQL_BIND()
        bind.buffer_type = MYSQL_TYPE_STRING
        bind.buffer = UnsafeMutableRawPointer(buffer)
        bind.buffer_length = UInt(capacity)
        bind.length = UnsafeMutablePointer(mutating: cell?.pointer(to: \.length))
        bind.is_null = UnsafeMutablePointer(mutating: cell?.pointer(to: \.isNull))
        bind.error = UnsafeMutablePointer(mutating: cell?.pointer(to: \.isTruncated))
        return bind
    }
}
