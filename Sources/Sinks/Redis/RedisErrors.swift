import Dispatcher
import Redis

/// What the server's errors mean for the rows.
///
/// Redis cannot roll back, and a script may write before it fails. So a script that has begun to run is never sent again, and most
/// errors are judged by their words and the template alone. Until a first row is stored, an error of the arguments may be that of a
/// literal item, and counts against the row only if another is stored. [ADR-0056]
enum RedisErrors {
    /// Where a row's command was refused.
    enum Stage {
        /// While it was added to a transaction. It has not run, and no value was looked at.
        case queued
        case executed
        /// Without a transaction, where a proxy's error looks like that of the command.
        case alone
    }

    /// An error of the connection.
    static func judge(_ error: RedisError, wasConnected: Bool) -> ServerError {
        let fault: Verdict.Fault = error.refusal != nil ? .receiver : wasConnected ? .noResponse : .noConnection
        return ServerError(
            verdict: error.kind == .command
                ? .paused(reason: error.description) : .retryable(reason: error.description, fault: fault),
            code: error.refusal?.code)
    }

    /// - Parameters:
    ///   - hasStoredRow: whether the command has ever succeeded.
    ///   - isExpanded: whether the row has decided the number of arguments.
    static func judge(
        _ refusal: RedisRefusal, _ stage: Stage, of command: CommandTemplate, hasStoredRow: Bool, isExpanded: Bool
    ) -> ServerError {
        let mayHaveWritten = command.isScript && stage != .queued
        let failed = mayHaveWritten ? "the script has failed" : "the server has refused the command"
        let reason = refusal.summary ?? "\(failed); the delivery log has its message"
        var error = ServerError(verdict: .permanent(reason: reason), code: refusal.code, message: refusal.message)
        switch refusal.cause {
        // Redis raises these in a script only before its first write.
        case .temporary, .connectionLimit: error.verdict = .retryable(reason: reason)
        case _ where mayHaveWritten && refusal.isFromScript: break
        case .argumentCount where isExpanded: break
        case .login, .cluster, .crossSlot, .command, .argumentCount: error.verdict = .paused(reason: reason)
        case .forbiddenKey:
            error.verdict = command.hasLiteralKeys ? .paused(reason: reason) : .obstructed(reason: reason)
        case _ where mayHaveWritten: break
        case .wrongType where command.hasLiteralKeys: error.verdict = .paused(reason: reason)
        case .unknown where stage == .queued: error.verdict = .paused(reason: reason)
        // All rows have the same command.
        case _ where command.literalCount == command.items.count: error.verdict = .paused(reason: reason)
        case .unknown where stage == .alone: error.culprit = .unknown
        case .syntax where !hasStoredRow: error.culprit = .unknown
        case .number where !hasStoredRow && !command.readsStoredNumber: error.culprit = .likelyRow
        case .syntax, .number, .wrongType, .value, .unknown: break
        }
        return error
    }
}
