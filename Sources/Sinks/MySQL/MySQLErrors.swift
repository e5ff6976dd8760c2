import Dispatcher
import MySQL
import RowQueue

/// What the server's errors mean for the rows. Most have the SQLSTATE `HY000`, so their numbers decide. [MySQL and MariaDB error
/// references]
enum MySQLErrors {
    /// A login that will be refused until someone changes it: its user, password, database, host, plugin or lack of TLS.
    private static let loginCodes: Set = [1044, 1045, 1049, 1129, 1130, 1251, 1698, 1820, 1862, 3118, 3159, 4151]
    /// Their messages quote only names.
    private static let namingCodes: Set = [
        167, 1048, 1142, 1143, 1205, 1263, 1264, 1265, 1267, 1270, 1271, 1364, 1365, 1369, 1406, 1423, 1451, 1452, 3819,
        3988, 4025,
    ]
    /// An unknown column, table or function, whose name a procedure may have made of a value.
    private static let unknownNameCodes: Set = [1054, 1146, 1305]
    /// A column without a default, also under a view, a missing partition or parent row, and a counter at its limit.
    private static let tableCodes: Set = [167, 1216, 1364, 1423, 1452, 1467, 1526, 1748]
    private static let duplicateCodes: Set = [1062, 1586]

    /// An error of the connection or of the statement itself.
    static func judge(_ error: MySQLError, wasConnected: Bool) -> ServerError {
        let reason = reason(error, error.description)
        let verdict: Verdict =
            if error.isLasting || error.code.map(loginCodes.contains) == true {
                .paused(reason: reason)
            } else if error.code == nil {
                .retryable(reason: reason, fault: wasConnected ? .noResponse : .noConnection)
            } else {
                .retryable(reason: reason, fault: error.isConflict ? .processing : .receiver)
            }
        return serverError(verdict, error)
    }

    /// - Parameter rows: the one that is refused.
    static func judge(_ refusal: MySQLRefusal, of rows: ArraySlice<RowFrame>, _ table: MySQLTable) -> ServerError {
        switch refusal {
        case .tooLarge(let bytes, let limit):
            let reason = "the row has \(bytes) bytes, and the server's max_allowed_packet leaves room for \(limit)"
            return ServerError(verdict: .permanent(reason: reason), code: "too large", message: reason)
        case .locked(let error): return serverError(.obstructed(reason: reason(error, error.description)), error)
        case .warning(let error, isUndone: false):
            // Another attempt might store it again.
            let message = withoutValues(error, rows) + "; the row may be stored with a changed value"
            return serverError(.permanent(reason: reason(error, message)), error)
        case .error(let error), .warning(let error, _):
            var refusal = serverError(.permanent(reason: reason(error, withoutValues(error, rows))), error)
            refusal.culprit = culprit(error, rows, table)
            return refusal
        }
    }

    private static func reason(_ error: MySQLError, _ message: String) -> String {
        error.code.map { "error \($0): \(message)" } ?? message
    }

    private static func serverError(_ verdict: Verdict, _ error: MySQLError) -> ServerError {
        ServerError(
            verdict: verdict, code: error.code.map { "error \($0)" }, message: error.description,
            isConflict: error.isConflict)
    }

    private static func culprit(_ error: MySQLError, _ rows: ArraySlice<RowFrame>, _ table: MySQLTable)
        -> ServerError.Culprit
    {
        guard let code = error.code, !error.isRaised else { return .likelyRow }
        if duplicateCodes.contains(code) {
            // MySQL puts the table's name before the key's.
            let name = error.description.firstMatch(of: /[.']([^.']*)'$/)?.1
            switch name.flatMap({ table.keys?[String($0)] }) {
            case .row: return .row
            case .server: return .likelyServer
            case .time, nil: return .likelyRow
            }
        }
        // A column cannot be null.
        if code == 1048, !rows.contains(where: { SQLRenderer.values($0.headers).contains { $0 == nil } }) {
            return .likelyServer
        }
        if tableCodes.contains(code) { return .likelyServer }
        if error.concernsValue || error.isLossOfData || error.state.hasPrefix("23") { return .likelyRow }
        return error.state.hasPrefix("42") ? .unknown : .likelyServer
    }

    /// The server's message, with an ellipsis for what may stem from the row.
    private static func withoutValues(_ error: MySQLError, _ rows: ArraySlice<RowFrame>) -> String {
        let (message, words) = (error.description, RowWords(rows))
        let masked = words.maskingQuotation(in: message, quotes: "'\"")
        guard let code = error.code, !error.isRaised else { return masked }
        if namingCodes.contains(code) { return message }
        if unknownNameCodes.contains(code) { return words.masking(message[...]) }
        // The names that follow the value. A message that ends with the value ends with a quote.
        let names =
            duplicateCodes.contains(code)
            ? message.firstMatch(of: /(?s).*'( for key '[^']*')$/)?.1
            : message.firstMatch(of: /(?s).*'( for column [^ ]+) at row \d+$/)?.1
        return masked + (names ?? "")
    }
}

extension MySQLError {
    /// The same statement may succeed later: a full disk or memory, a crashed table, a read-only or unready server, an
    /// interruption, too many prepared statements, or a table that is being altered.
    private static let transientCodes: Set = [
        3, 144, 145, 1021, 1026, 1030, 1037, 1038, 1041, 1047, 1114, 1135, 1180, 1181, 1194, 1195, 1206, 1223, 1226,
        1243,
        1290, 1297, 1317, 1412, 1461, 1598, 1615, 1637, 1792, 1836, 3100,
    ]
    /// Another transaction has won: by a deadlock, a changed snapshot, or a certification in Galera, Group Replication or TiDB.
    private static let conflictCodes: Set = [1020, 1213, 3101, 9007]
    /// The warnings that IGNORE makes of errors, other than a duplicate key.
    private static let lossCodes: Set = [
        1048, 1263, 1264, 1265, 1292, 1300, 1301, 1364, 1366, 1367, 1369, 1406, 1411, 1423, 1441, 1451, 1452, 1526,
        1748,
        1918,
        1977, 3140, 3819, 3854, 4025,
    ]

    /// The server has refused the statement, and will do so again.
    var isLasting: Bool {
        guard kind != .connection, kind != .timeout, !isConflict else { return false }
        return isRaised || code.map(Self.transientCodes.contains) != true
    }
    var isConflict: Bool {
        kind != .timeout && state == "40001" || !isRaised && code.map(Self.conflictCodes.contains) == true
    }
    var isLossOfData: Bool { code.map(Self.lossCodes.contains) == true }
    var isLockTimeout: Bool { kind == .timeout && code == 1205 }
    var isStatementTimeout: Bool { kind == .timeout && code != nil && !isLockTimeout }
    var isIncompleteRollback: Bool { code == 1196 }
    /// By SIGNAL, with any number and message.
    fileprivate var isRaised: Bool { code == 1644 || state.hasPrefix("45") }
}
