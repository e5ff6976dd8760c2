import Storage

/// A core's copy of the shared catalog, made from the control queue. Confined to the queues' thread.
struct ControlLog {
    private(set) var catalog = QueueCatalog()
    /// The position of the next record.
    private(set) var next: UInt64 = 0
    /// The number of this node's latest check-in that has been applied.
    private(set) var checkedIn: UInt64 = 0
    private let run: UInt64

    /// - Parameter run: tells this process's check-ins from others.
    init(run: UInt64) { self.run = run }

    /// Forgets the records of a store that was closed.
    mutating func reset() {
        catalog = QueueCatalog()
        next = 0
    }

    /// Applies the records before `end`. Blocks for the disk.
    mutating func follow(_ queue: UInt64, to end: UInt64, in log: any RowLog) -> ReadResult {
        guard next < end else { return .complete }
        var records: [(position: UInt64, record: ControlRecord)] = []
        func read(from start: UInt64) -> ReadResult {
            records = []
            return EntryReader(log).read(start..<end, of: queue) { message in
                if let record = ControlRecord(message.body) { records.append((message.position, record)) }
            }
        }
        var result = read(from: next)
        let hasCheckpoint = records.contains { if case .checkpoint = $0.record { true } else { false } }
        // Records are missing only if a checkpoint has replaced them.
        let restarts = hasCheckpoint || UInt64(records.count) < end - next
        if result == .complete, restarts, next > 0 { result = read(from: 0) }
        guard result == .complete else { return result }
        guard restarts || next == 0 else { return apply(records, from: next, to: end) }
        var latest: (position: UInt64, catalog: QueueCatalog)?
        for case (_, .checkpoint(let position, let saved)) in records where position >= latest?.position ?? 0 {
            latest = (position, saved)
        }
        // The checkpoint itself comes after `end`.
        if latest == nil, mayHaveCheckpoint(from: end, of: queue, in: log) { return .pending }
        catalog = latest?.catalog ?? QueueCatalog()
        return apply(records, from: latest?.position ?? 0, to: end)
    }

    private func mayHaveCheckpoint(from end: UInt64, of queue: UInt64, in log: any RowLog) -> Bool {
        log.store.withStore { store in
            store.queue(queue).map { store.firstPosition(of: $0) ?? 0 > 0 } == true
                && store.ends(of: [queue])[queue] ?? 0 > end
        } ?? true
    }

    private mutating func apply(
        _ records: [(position: UInt64, record: ControlRecord)], from start: UInt64, to end: UInt64
    ) -> ReadResult {
        for (position, record) in records {
            if case .checkIn(run, let number) = record { checkedIn = max(checkedIn, number) }
            if position >= start { record.apply(to: &catalog) }
        }
        next = end
        return .complete
    }
}
