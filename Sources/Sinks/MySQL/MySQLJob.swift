import Buffers
import MySQL
import RowQueue
import RuleEngine

/// A copy of a transfer's rows as typed parameters, which outlives the transfer if that is cut off.
struct MySQLJob: Sendable {
    let rowCount: Int
    /// Its rows are valid only while the job's report is open.
    let transfer: Transfer
    private(set) var values: MySQLParameters
    private let width: Int

    /// - Parameter width: the statement's parameters.
    init(_ transfer: Transfer, width: Int) {
        rowCount = transfer.rows.count
        self.transfer = transfer
        self.width = width
        // A number may take more room than its digits.
        values = MySQLParameters(capacity: rowCount * width, bytes: transfer.bytes + 16 * rowCount * width)
        for row in transfer.rows {
            var fields = RecordFields(row.headers)
            let marks = row.body
            for index in 0..<width {
                values.append(Self.value(fields.next(), isText: StringMarks.isSet(index, in: marks)))
            }
        }
    }

    /// The positions of these rows' values.
    func parameters(of rows: Range<Int>) -> Range<Int> { rows.lowerBound * width..<rows.upperBound * width }

    /// - Parameter isText: otherwise it is JSON.
    private static func value(_ field: Bytes?, isText: Bool) -> MySQLParameters.Value {
        guard let field else { return .null }
        guard !isText else { return PayloadEncoding.isUTF8(field) ? .text(field) : .binary(field) }
        switch field.first {
        case UInt8(ascii: "t"): return .integer(1)
        case UInt8(ascii: "f"): return .integer(0)
        default:
            if let number = NumberText.integer(field) { return .integer(Int64(number)) }
            return NumberText.float(field).map { .float($0) } ?? .text(field)
        }
    }
}

/// Why the server has not taken one row.
enum MySQLRefusal: Sendable {
    case error(MySQLError)
    /// The server has changed or dropped a value with this warning.
    /// - Parameter isUndone: the rollback undoes the row, so it can be tried again.
    case warning(MySQLError, isUndone: Bool)
    /// Another session holds what the row needs.
    case locked(MySQLError)
    /// It was not sent.
    case tooLarge(bytes: Int, limit: Int)
}
