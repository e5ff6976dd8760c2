import Dispatcher
import Redis

/// What the server's errors mean for the rows.
///
/// Redis cannot roll back, and a script may write before it fails. So an error that Redis has returned from running a command is
/// judged by its words and the template alone: a row in doubt and its witness would be run again. [ADR-0041]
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

    static func judge(_ refusal: RedisRefusal, _ stage: Stage, of command: CommandTemplate) -> ServerError {
        let failed =
            command.isScript && stage != .queued ? "the script has failed" : "the server has refused the command"
        let reason = refusal.summary ?? "\(failed); the delivery log has its message"
        var error = ServerError(verdict: .permanent(reason: reason), code: refusal.code, message: refusal.message)
        switch refusal.cause {
        case .temporary, .connectionLimit: error.verdict = .retryable(reason: reason)
        case .login, .cluster, .crossSlot, .command: error.verdict = .paused(reason: reason)
        case .forbiddenKey:
            error.verdict = command.hasLiteralKeys ? .paused(reason: reason) : .obstructed(reason: reason)
        case .wrongType where command.hasLiteralKeys && !command.isScript: error.verdict = .paused(reason: reason)
        case .unknown where stage == .queued: error.verdict = .paused(reason: reason)
        case .unknown where stage == .alone && !command.isScript: error.culprit = .unknown
        case .wrongType, .value, .unknown:
            // All rows have the same command.
            if command.literalCount == command.items.count { error.verdict = .paused(reason: reason) }
        }
        return error
    }
}
