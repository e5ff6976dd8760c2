import Dispatcher
import RowQueue
import RuleState

/// Writes the rows of disk-buffered sinks to the WAL. [ADR-0009]
protocol RowStore: AnyObject {
    /// - Parameter areAwaited: acknowledgements wait for some of the rows.
    func store(_ appender: SinkAppender, areAwaited: Bool)
    /// Adds a stateful rule's inputs to the tick's batch for the session log.
    func store(_ inputs: InputWriter, areAwaited: Bool)
    /// Adds the dead letters of rules to the tick's commit.
    func store(_ letters: RuleLetterBatch, areAwaited: Bool)
    /// Removes results in the batch that has their effects so far.
    func remove(_ results: ResultBatch)
    /// Whether the cluster has other nodes.
    var hasPeers: Bool { get }
    /// Whether messages wait for ``writeJournal()``.
    var hasPendingJournalEntries: Bool { get }
    /// Records that all rows of the messages so far are stored. See ``RowJournal``.
    func writeJournal()
    func commitRows()
}
