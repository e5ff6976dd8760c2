package import Storage

package enum ReadResult: Sendable, Equatable {
    case complete
    /// An entry is not written yet. That takes a moment.
    case pending
    /// The disk has failed to read, the store is closed, or damage is being repaired. Nothing is lost.
    case failed(reason: String)
}

/// Reads a log's entries by position. It blocks for the disk, so it never runs on a shard or on a sink's thread.
/// Confined to one thread.
package final class EntryReader {
    private let log: any RowLog
    private var reader: (store: ObjectIdentifier, reader: StoreReader)?
    /// The damaged entries that have no other copy, by queue and position. The caller removes them.
    private(set) var lost: [(queue: UInt64, position: UInt64)] = []

    package init(_ log: any RowLog) { self.log = log }

    /// Calls `body` with the entries that exist, in order.
    package func read(_ positions: Range<UInt64>, of id: UInt64, _ body: (StoredMessage) -> Void) -> ReadResult {
        let result = log.store.withStore { store -> ReadResult in
            guard let queue = store.queue(id) else { return .complete }
            let reader = self.reader(for: store)
            var next = positions.lowerBound
            while next < positions.upperBound {
                let outcome = reader.read(queue, from: next, limit: Int(min(positions.upperBound - next, 4096))) {
                    guard $0.position < positions.upperBound else { return false }
                    body($0)
                    return true
                }
                switch outcome {
                case .end: return .complete
                case .more(let from): next = from
                case .pending(let position): return positions.contains(position) ? .pending : .complete
                case .failed(let position, let code):
                    return positions.contains(position) ? .failed(reason: errorText(code)) : .complete
                case .damaged(let position):
                    guard positions.contains(position) else { return .complete }
                    guard log.isLost(position, of: id) else {
                        return .failed(reason: "a damaged entry is being repaired")
                    }
                    lost.append((id, position))
                    next = position + 1
                }
            }
            return .complete
        }
        return result ?? .failed(reason: "the store is closed")
    }

    /// Counts an intact entry of an unknown form as damaged.
    func noteLost(_ position: UInt64, of queue: UInt64) { lost.append((queue, position)) }

    /// For a caller that removes them with their neighbours.
    /// - Returns: how many there were.
    package func forgetLost() -> Int { exchange(&lost, with: []).count }

    /// - Returns: how many there were.
    @discardableResult
    func removeLost() -> Int {
        let batch = RowLogBatch()
        for (queue, position) in lost { batch.remove(position..<position + 1, from: queue) }
        log.submit(batch)
        return forgetLost()
    }

    private func reader(for store: DurableStore) -> StoreReader {
        if let reader, reader.store == ObjectIdentifier(store) { return reader.reader }
        let made = StoreReader(store)
        reader = (ObjectIdentifier(store), made)
        return made
    }
}
