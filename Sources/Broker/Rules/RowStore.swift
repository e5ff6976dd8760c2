import Dispatcher

/// Writes the rows of disk-buffered sinks to the WAL. [ADR-0018]
protocol RowStore: AnyObject {
    /// - Parameter areAwaited: acknowledgements wait for some of the rows.
    func store(_ appender: SinkAppender, areAwaited: Bool)
    /// Whether messages wait for ``writeJournal()``.
    var hasPendingJournalEntries: Bool { get }
    /// Records that all rows of the messages so far are stored. See ``RowJournal``.
    func writeJournal()
    func commitRows()
}
