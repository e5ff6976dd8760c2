import Sinks

/// Writes the rows of disk-buffered sinks to the WAL. [ADR-0018]
protocol RowStore: AnyObject {
    /// - Parameter areAwaited: acknowledgements wait for some of the rows.
    func store(_ appender: SinkAppender, areAwaited: Bool)
    func commitRows()
}
