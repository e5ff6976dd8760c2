import Storage

/// Removes the rows that a queue has at one moment, from the node's own log and, on the leader, from the shared one. It lists them
/// in the stores' indexes, and reads only one row for each use. No worker may have a lease meanwhile. Confined to one thread.
package struct RowDiscard {
    /// The store is locked while it removes the rows of one commit.
    private static let rowsPerCommit = 1 << 18

    private let queue: ActionQueue
    private let scanner: LeaseScanner

    /// - Parameter shared: the shared log's contents, if this node leads.
    init(_ queue: ActionQueue, shared: LogContents?) {
        self.queue = queue
        let entry = shared?.catalog.entries.first {
            $0.removedAt == nil && $0.streams.contains(queue.binding.sharedStream)
        }
        let source = entry.map {
            QueueLease.Sources.Shared(key: $0.key, epochs: [0], opening: 0, releasedOrigin: $0.releasedOrigin)
        }
        scanner = QueueLease(.init(hasLocal: true, shared: source), of: queue).scanner
        let streams = entry.flatMap { shared?.streams[$0.key] } ?? []
        scanner.offer(
            shared: streams, ends: queue.logs.shared.store.withStore { $0.ends(of: streams.map(\.id)) } ?? [:])
        _ = scanner.localEnds()
    }

    /// This call blocks until the rows are removed.
    /// - Parameter removed: gets the number of rows of one use after their removal is committed.
    package func run(uses: LeaseScanner.UseResolver, removed: (_ use: Int, _ rows: Int) -> Void) throws(SinkFailure) {
        var (spans, result) = ([RowSpan](), ReadResult?.none)
        var rows = 0
        while result != .complete {
            let known = spans.count
            result = scanner.scan(uses: uses, into: &spans)
            if case .failed(let reason) = result { throw SinkFailure("the queued rows cannot be read: \(reason)") }
            if result == .pending {
                for isShared in [false, true] { try queue.logs.log(isShared: isShared).waitForDisk() }
            }
            rows += spans[known...].reduce(0) { $0 + $1.count }
            guard result == .complete || rows >= Self.rowsPerCommit else { continue }
            for isShared in [true, false] {
                let part = spans.filter { $0.first.isShared == isShared }
                try remove(part, from: queue.logs.log(isShared: isShared))
                for (use, rows) in Dictionary(part.map { ($0.use, $0.count) }, uniquingKeysWith: +) {
                    removed(use, rows)
                }
            }
            (spans, rows) = ([], 0)
        }
    }

    private func remove(_ spans: [RowSpan], from log: any RowLog) throws(SinkFailure) {
        guard !spans.isEmpty else { return }
        let (batch, streams) = (RowLogBatch(), queue.indexedStreams)
        for (stream, last) in Dictionary(spans.map { ($0.first.stream, $0) }, uniquingKeysWith: { $1 }) {
            batch.remove(0..<(last.runs.last?.upperBound ?? 0), from: streams[stream - 1].id)
        }
        try log.commit(batch, on: queue.logs.runtime, timeout: queue.logs.timeouts.commit)
    }
}
