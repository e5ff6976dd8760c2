import Buffers

extension RowQueues {
    /// Measures the node's own queues, and on the leader the replicated ones. It reads each queue's first row from disk.
    package func parts() throws(SinkFailure) -> [QueuePart] {
        var parts: [QueuePart] = []
        for source in deadLetters.sources {
            var found = try deadLetters.parts(in: source) + source.rowParts
            if !source.log.isShared { found += queues.filter { !$0.isRemoved }.compactMap(memoryPart) }
            var bySink: [String: QueuePart] = [:]
            for part in found {
                bySink[part.sink, default: QueuePart(sink: part.sink, isShared: part.isShared)].add(part)
            }
            parts += bySink.values
        }
        return parts
    }

    private func memoryPart(of queue: ActionQueue) -> QueuePart? {
        guard let health = queue.reader?.health, health.memoryRows > 0 else { return nil }
        return QueuePart(
            sink: queue.action.id, isShared: false, rows: health.memoryRows,
            bytes: max(0, health.bytes - queue.localSize.bytes - queue.view.sharedBytes),
            oldest: health.oldestAge.map { runtime.read().wall - 1000 * Int64($0) })
    }
}
