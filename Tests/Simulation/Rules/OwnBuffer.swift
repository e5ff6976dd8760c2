import RowQueue
import Storage

/// Records which rows a node writes to its own WAL instead of the shared log. No other node has a copy of those.
final class OwnBuffer {
    /// The first byte of the names of the store's queues that hold rows.
    private static let streamPrefix = UInt8(ascii: "w")

    private(set) var rows: Set<Row> = []
    /// The next position to read, by the id of the queue.
    private var positions: [UInt64: UInt64] = [:]
    /// How far the WAL was written at the last scan.
    private var scannedSequence: UInt64?

    func hasTaken(_ row: Row) -> Bool { rows.contains(row) }

    /// After a power loss or with a new disk, a node uses positions again.
    func noteStart() {
        positions = [:]
        scannedSequence = nil
    }

    /// Reads the rows that have been written since the last call. Read errors of the disk do not apply to it.
    func scan(_ log: LocalRowLog, on disk: MemoryDisk) {
        let ends = log.store.withStore { store -> [UInt64: UInt64] in
            guard exchange(&scannedSequence, with: store.log.written) != store.log.written else { return [:] }
            return store.ends(of: store.queues().filter { $0.name.first == Self.streamPrefix }.map(\.id))
        }
        for (queue, end) in ends ?? [:] where positions[queue, default: 0] < end {
            let failsReads = exchange(&disk.failsReads, with: false)
            defer { disk.failsReads = failsReads }
            // A row that is not written yet ends the read, and the next scan continues there.
            _ = EntryReader(log).read(positions[queue, default: 0]..<end, of: queue) { entry in
                positions[queue] = entry.position + 1
                if let row = RowFrame(checking: entry.body).flatMap(Row.parse)?.row { rows.insert(row) }
            }
        }
    }
}
