/// Why a statement has no result.
package struct MySQLError: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The connection could not be opened, or has ended.
        case connection
        case timeout
        /// A parameter does not fit the statement, such as an emoji that is compared with a `latin1` column.
        case parameter
        /// A value in a row does not fit the statement.
        case data
        /// Any other refusal, such as a missing table.
        case statement
    }

    package let kind: Kind
    package let description: String

    /// Whether a connection was refused because the user or the server has too many.
    package var isConnectionLimit: Bool { fatalError("placeholder") }
}
