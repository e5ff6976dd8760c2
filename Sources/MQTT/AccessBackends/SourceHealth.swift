import Access
import Logging
import Synchronization

/// Whether somebody else that access control depends on could be asked when it was tried last: an HTTP service, a file or
/// URL with keys. A failure is logged, throttled, and stays to be seen until the next success.
///
/// Any thread.
final class SourceHealth: Sendable {
    private let problem = Mutex<String?>(nil)
    private let lines: LogThrottle
    private let sentence: Logger.Message

    /// - Parameter sentence: of the line about a failure.
    init(_ sentence: Logger.Message, lines: LogThrottle) {
        self.sentence = sentence
        self.lines = lines
    }

    func succeeded() { problem.withLock { $0 = nil } }

    /// For a service that has answered, but not with a decision. It is not logged here.
    func answeredWithError(_ reason: String) { problem.withLock { $0 = reason } }

    /// - Parameter metadata: what else the line says.
    func failed(_ reason: String, metadata: Logger.Metadata = [:]) {
        problem.withLock { $0 = reason }
        lines.warning(sentence, metadata: metadata.merging(["error": "\(reason)"]) { $1 })
    }

    /// What was wrong the last time; nil when nothing was.
    var current: String? { problem.withLock { $0 } }
}
