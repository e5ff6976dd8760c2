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

    /// The errors of the client library itself.
    private static let clientCodes = [2000...2999, 5000...5999]
    /// The server shuts down, or has ended the session.
    private static let disconnections: Set = [1053, 1152, 1153, 1156, 1158, 1159, 1160, 1161, 1184, 1927, 4031]
    /// A statement's limit in MariaDB and in MySQL, and the limit for a lock.
    private static let timeouts: Set = [1969, 3024, 1205]
    /// Text that a column's character set cannot hold.
    private static let characterErrors: Set = [1267, 1270, 1271, 1300, 3854, 3988]
    /// Beside SQLSTATE class 22: text that is no number, time or JSON.
    private static let valueErrors: Set = [1366, 1411, 1525]

    static let timeout = MySQLError(.timeout, "the database did not respond in time")
    static let outOfMemory = MySQLError(.connection, "out of memory for a connection")

    package let kind: Kind
    package let description: String
    /// The server's error number; nil if the server has sent none.
    package private(set) var code: Int?
    /// The SQLSTATE; empty if it is not known.
    package private(set) var state = ""

    /// Whether a connection was refused because the user or the server has too many.
    package var isConnectionLimit: Bool { kind == .connection && (code == 1040 || code == 1203 || code == 1226) }

    /// Whether the connection and the statement work for other parameters.
    package var concernsValue: Bool { kind == .parameter || kind == .data }

    package init(_ kind: Kind, _ description: String, code: Int? = nil) {
        self.kind = kind
        self.description = description
        self.code = code
    }

    /// An error or a warning as the library reports it.
    init(code: Int, state: String, message: String) {
        guard code != 0, !Self.clientCodes.contains(where: { $0.contains(code) }) else {
            self.init(.connection, message.isEmpty ? "the connection was closed" : message)
            return
        }
        self.init(serverCode: code, state: state, message: message)
    }

    init(serverCode code: Int, state: String, message: String) {
        self.init(Self.kind(code, state), message, code: code)
        self.state = state
    }

    private static func kind(_ code: Int, _ state: String) -> Kind {
        // A trigger or a procedure may raise any number.
        if state == "45000" { return .statement }
        if disconnections.contains(code) { return .connection }
        if timeouts.contains(code) { return .timeout }
        if characterErrors.contains(code) { return .parameter }
        return state.hasPrefix("22") || valueErrors.contains(code) ? .data : .statement
    }
}
