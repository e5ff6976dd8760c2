import Dispatcher
import PostgreSQL
import RowQueue

/// What the server's errors mean for the rows. The SQLSTATE's class alone does not tell: a value can cause a syntax error, and a
/// table can cause a data error for every row. [PostgreSQL manual, appendix A]
enum PostgreSQLErrors {
    private static let dataClasses: Set<Substring> = ["21", "22", "23", "44", "54", "P0"]
    private static let setupClasses: Set<Substring> = ["0A", "28", "3D", "3F", "42"]
    /// The same row may succeed later.
    private static let transientClasses: Set<Substring> = ["08", "25", "40", "53", "55", "57", "58", "72"]
    /// Their messages quote only names, unless a function has raised them.
    private static let namingStates: Set = ["2200H", "42501", "44000"]
    /// An unknown table, column or function, whose name a function may have made of a value.
    private static let unknownNameStates: Set = ["42P01", "42703", "42883"]

    /// An error of the connection or of the statement itself.
    static func judge(_ error: PostgreSQLError, wasConnected: Bool) -> ServerError {
        guard let state = error.state else {
            guard error.kind != .statement else { return ServerError(verdict: .paused(reason: error.description)) }
            return ServerError(
                verdict: .retryable(reason: error.description, fault: wasConnected ? .noResponse : .noConnection))
        }
        let reason = "SQLSTATE \(state): \(error)"
        let needsOperator = dataClasses.contains(state.prefix(2)) || setupClasses.contains(state.prefix(2))
        return serverError(
            needsOperator ? .paused(reason: reason) : .retryable(reason: reason, fault: .receiver), error)
    }

    /// An error while the statement ran for one of these rows, or while they were committed.
    static func judge(_ error: PostgreSQLError, of rows: ArraySlice<RowFrame>, _ statement: SQLTemplate) -> ServerError
    {
        guard let state = error.state else { return judge(error, wasConnected: true) }
        let group = state.prefix(2)
        let reason = "SQLSTATE \(state): \(withoutValues(error, state, rows))"
        // Another session holds what this row needs, which says nothing against the row.
        if error.isLockTimeout { return serverError(.obstructed(reason: reason), error) }
        // The statement's timeout is a refusal, since one row may exceed it each time.
        guard !transientClasses.contains(group) || error.kind == .timeout else {
            let isOfServer = group == "25" || group == "53"
            return serverError(.retryable(reason: reason, fault: isOfServer ? .receiver : .processing), error)
        }
        var refusal = serverError(.permanent(reason: reason), error)
        refusal.culprit = culprit(error, state, rows, statement)
        return refusal
    }

    /// Whether a row that has failed in a shared transaction may succeed in its own.
    /// - Parameter ranAsAlone: it was the first, and its statement was not rewritten for the batch.
    static func maySucceedAlone(_ error: PostgreSQLError, ranAsAlone: Bool) -> Bool {
        // A procedure has tried to commit.
        if error.state == "2D000" { return true }
        // A constraint or a function may have looked at the transaction's time.
        return !ranAsAlone && !error.namesParameter
            && (error.state?.hasPrefix("23") == true || error.isRaised || error.isOfPolicy)
    }

    private static func serverError(_ verdict: Verdict, _ error: PostgreSQLError) -> ServerError {
        ServerError(
            verdict: verdict, code: error.state.map { "SQLSTATE \($0)" },
            message: error.description + (error.detail.map { "\n" + $0 } ?? ""),
            isConflict: error.state == "40001" || error.state == "40P01")
    }

    private static func culprit(
        _ error: PostgreSQLError, _ state: String, _ rows: ArraySlice<RowFrame>, _ statement: SQLTemplate
    ) -> ServerError.Culprit {
        let group = state.prefix(2)
        if error.namesParameter || error.isOfPolicy { return .likelyRow }
        if group == "XX" || setupClasses.contains(group) { return .unknown }
        if error.isRaised { return .likelyRow }
        switch state {
        // A sequence is at its limit, or the parent row of a foreign key may still be on its way.
        case "2200H", "23503": return .likelyServer
        case "23505":
            // The key may come from a sequence that is behind its table. Only a role that may read the key is told it.
            guard let columns = error.keyColumns, !statement.tokens.asksForDefault else { return .likelyRow }
            return columns.contains(where: statement.tokens.mayFill(column:)) ? .row : .likelyServer
        // Text is too long. If no value is, it may be a column's default.
        case "22001":
            let limit = error.description.firstMatch(of: /\((\d+)\)/).flatMap { Int($0.1) } ?? 0
            let hasLong = rows.contains { SQLRenderer.values($0.headers).contains { $0?.count ?? 0 > limit } }
            return hasLong ? .likelyRow : .likelyServer
        // No partition takes the row.
        case "23514" where error.constraint == nil: return .likelyServer
        case "23502":
            let hasNull = rows.contains { SQLRenderer.values($0.headers).contains { $0 == nil } }
            return hasNull && error.column.map(statement.tokens.mayFill(column:)) ?? true ? .likelyRow : .likelyServer
        default: return dataClasses.contains(group) ? .likelyRow : .likelyServer
        }
    }

    /// The server's message, with an ellipsis for what may stem from the rows.
    private static func withoutValues(_ error: PostgreSQLError, _ state: String, _ rows: ArraySlice<RowFrame>) -> String
    {
        if !error.isRaised, !error.namesParameter {
            if state.hasPrefix("23") || namingStates.contains(state) { return error.description }
            if unknownNameStates.contains(state) { return RowWords(rows).masking(error.description[...]) }
        }
        return RowWords(rows).maskingQuotation(in: error.description, quotes: "\"«»„“")
    }
}

extension PostgreSQLError {
    var isLockTimeout: Bool { state == "55P03" }
    /// The names in a detail such as `Key (site, lower(name))=(…)`, which has that form in every language.
    fileprivate var keyColumns: [String]? {
        detail?.firstMatch(of: /\((.*?)\)=\(/)?.1.matches(of: /"([^"]+)"|[^\s"(),:]+/).map { String($0.1 ?? $0.0) }
    }
    /// By RAISE in PL/pgSQL, with any SQLSTATE and message.
    fileprivate var isRaised: Bool { routine == "exec_stmt_raise" || state?.hasPrefix("P0") == true }
    /// A row-level policy or a view's CHECK OPTION.
    fileprivate var isOfPolicy: Bool { routine == "ExecWithCheckOptions" }
}
