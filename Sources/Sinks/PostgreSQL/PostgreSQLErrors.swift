import Dispatcher
import PostgreSQL

/// What the server's errors mean for the rows. Only a fault of the row is permanent, and what an operator can repair pauses.
/// [PostgreSQL manual, appendix A]
enum PostgreSQLErrors {
    private static let dataClasses: Set<Substring> = ["21", "22", "23", "44", "54", "P0"]
    private static let setupClasses: Set<Substring> = ["0A", "28", "3D", "3F", "42"]

    /// - Parameter isOfRows: false for an error of the connection or of the statement itself.
    static func judge(_ error: PostgreSQLError, isOfRows: Bool, wasConnected: Bool) -> ServerError {
        guard let state = error.state else {
            guard error.kind != .statement else { return ServerError(verdict: .paused(reason: error.description)) }
            return ServerError(
                verdict: .retryable(reason: error.description, fault: wasConnected ? .noResponse : .noConnection))
        }
        let (group, code) = (state.prefix(2), "SQLSTATE \(state)")
        let isData = dataClasses.contains(group) || setupClasses.contains(group) && error.isCausedByRow
        let verdict: Verdict =
            if isData, isOfRows {
                .permanent(reason: "\(code): \(withoutValues(error.description, group))")
            } else if isData || setupClasses.contains(group) {
                .paused(reason: "\(code): \(error)")
            } else {
                .retryable(
                    reason: "\(code): \(error)",
                    fault: isOfRows && !["25", "53"].contains(group) ? .processing : .receiver)
            }
        return ServerError(
            verdict: verdict, code: code, message: error.description + (error.detail.map { "\n" + $0 } ?? ""))
    }

    /// A constraint's message quotes only names.
    private static func withoutValues(_ message: String, _ group: Substring) -> String {
        guard group != "P0" else { return "a function raised an exception" }
        guard group != "23", let quote = message.firstIndex(where: "\"«»„“".contains) else { return message }
        return message[..<quote] + "…"
    }
}
