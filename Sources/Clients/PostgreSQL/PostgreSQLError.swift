import CPostgreSQL

/// Why a statement has no result.
package struct PostgreSQLError: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The connection could not be opened, or has ended.
        case connection
        case timeout
        /// A parameter does not fit the statement, such as a word for an integer column.
        case parameter
        /// A value in a row does not fit the statement. [SQLSTATE class 22]
        case data
        /// Any other refusal, such as a missing table.
        case statement
    }

    package let kind: Kind
    package private(set) var description: String
    /// The SQLSTATE; nil if the server sent none.
    package private(set) var state: String?
    /// It may quote the row.
    package private(set) var detail: String?
    /// A parameter could not be read as its type, whatever the SQLSTATE's class.
    package private(set) var namesParameter = false
    /// The server's C function that has reported it. Unlike the message, it is the same in every language.
    package private(set) var routine: String?
    package private(set) var column: String?
    package private(set) var constraint: String?

    /// Whether the connection and the statement work for other parameters.
    package var concernsValue: Bool { kind == .parameter || kind == .data }

    /// Whether a connection was refused because the role, the database, the server or PgBouncer has too many.
    package var isConnectionLimit: Bool {
        // PgBouncer has one SQLSTATE for all its errors, and does not translate them.
        let poolerMessages = ["no more connections allowed", "client connections exceeded"]
        return state == "53300" || state == "08P01" && poolerMessages.contains { description.hasPrefix($0) }
    }

    static let timeout = PostgreSQLError(.timeout, "the database did not respond in time")

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// The last error of a connection, in one line.
    init(connection: OpaquePointer) {
        let lines = String(cString: PQerrorMessage(connection)).split(whereSeparator: \.isNewline)
        self.init(.connection, lines.first.map(String.init) ?? "the connection was closed")
    }

    /// Why a connection with verbose errors was not established. libpq has the SQLSTATE only in the text.
    init(connecting connection: OpaquePointer) {
        let text = PostgreSQLError(connection: connection).description
        let code = text.firstMatch(of: #/:  ([0-9A-Z]{5}): /#)
        self.init(.connection, code.map { String(text[$0.range.upperBound...]) } ?? text)
        state = code.map { String($0.1) } ?? (PQconnectionNeedsPassword(connection) == 1 ? "28P01" : nil)
    }

    /// Why no address has given a connection. A server's own answer comes first, and decides the kind and the state.
    init(failures: [(address: String, error: PostgreSQLError)]) {
        let main =
            failures.firstIndex { $0.error.state != nil } ?? failures.firstIndex { $0.error.kind != .timeout } ?? 0
        self = failures[main].error
        guard failures.count > 1 else { return }
        var others = failures
        others.remove(at: main)
        description = ([failures[main]] + others).map { address, error in
            // libpq's own messages name the address.
            error.state == nil && error.kind != .timeout ? "\(error)" : "\(error) (\(address))"
        }.joined(separator: "; ")
    }

    init(result: OpaquePointer, of connection: OpaquePointer) {
        func field(_ code: Unicode.Scalar) -> String? {
            PQresultErrorField(result, Int32(code.value)).map { String(cString: $0) }
        }
        guard let state = field("C"), let message = field("M") else {
            self.init(connection: connection)
            return
        }
        // Class 57P is a server that shuts down or has ended the session.
        let isDisconnected = state.hasPrefix("08") || state.hasPrefix("57P")
        // From PostgreSQL 13 on, the context names the parameter, in every language as `$1`.
        let value: Kind = field("W")?.firstMatch(of: /\$\d/) == nil ? .data : .parameter
        let other: Kind = state == "57014" ? .timeout : .statement
        self.init(isDisconnected ? .connection : state.hasPrefix("22") ? value : other, message)
        self.state = state
        detail = field("D")
        routine = field("R")
        column = field("c")
        constraint = field("n")
        namesParameter = field("W")?.wholeMatch(of: /[^\n"«]*\$\d+(?: = '.*)?/) != nil
    }
}
