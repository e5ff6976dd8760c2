import Buffers
import Sinks
import Storage

/// Rows of rules, which wait in the log for their sinks. [ADR-0018]
extension DurableStage {
    /// Stores what the appender has made since the last call. What the log does not take waits in memory alone.
    /// - Parameter areAwaited: some of the rows are of messages that are to be acknowledged when they are stored.
    func store(_ appender: SinkAppender, areAwaited: Bool) {
        closeOpen()
        boundBatch()
        do throws(StorageError) {
            try appender.store(into: batch) { body throws(StorageError) in try beginMessage(body) }
        } catch {
            // A row that is too large for the log would be so again.
            if areAwaited, error != .tooLarge { refusesHold = true }
            shard.lines.warning(
                "Rows of a rule wait in memory alone: the store does not take them.", metadata: ["error": "\(error)"])
        }
    }
}
