/// What is on disk alone, since memory has its share.
extension DeliveryScheduler {
    /// Whether there is room in memory for the next run of it.
    var readsBack: Bool { !overflow.isEmpty && memoryBytes <= settings.memoryBytes / 2 }

    var firstOverflow: RecordOverflow.Run? { overflow.runs.first }

    /// The first run of it is in memory again.
    /// - Parameter chunk: what could be read; the rest counts as failed.
    func readBack(_ chunk: RecordChunk) {
        guard let run = overflow.removeFirst() else { return }
        for use in run.uses {
            change(use: use.index) {
                $0.queuing -= use.records
                $0.queuingBytes -= use.bytes
                $0.failed += use.records
            }
        }
        chunk.forEachRecord { record in
            change(record) {
                $0.queuing += 1
                $0.queuingBytes += record.length
                $0.failed -= 1
            }
        }
        if let key = run.batchKey {
            if restoreBatch(chunk, key: key, count: run.places.count) { return }
            settled.batchKeys.append(key)
        }
        if chunk.buffer.isEmpty { queue.spent.append(chunk) } else { queue.admit(chunk) }
    }

    /// Makes the records of a batch that was sent before the restart a batch again, due for a retry.
    /// - Returns: false if the settings do not allow that batch any more.
    private func restoreBatch(_ chunk: RecordChunk, key: [UInt8], count: Int) -> Bool {
        let batch = SinkBatch()
        guard !chunk.buffer.isEmpty, count <= settings.batch.maxMessages, queue.admit(chunk, into: batch) else {
            return false
        }
        batch.attempt = 1
        batch.savedKey = key
        scheduleRetry(batch)
        return true
    }

    /// Takes what another sink had, or an earlier life of the node, behind all that is here.
    func inherit(_ run: RecordOverflow.Run) {
        for use in run.uses {
            change(use: use.index) {
                $0.received += use.records
                $0.queuing += use.records
                $0.queuingBytes += use.bytes
            }
        }
        overflow.append(run)
    }

    /// It is another sink's from here on.
    func giveAwayOverflow() -> [RecordOverflow.Run] {
        let runs = overflow.removeAll()
        for use in runs.lazy.flatMap(\.uses) {
            change(use: use.index) {
                $0.received -= use.records
                $0.queuing -= use.records
                $0.queuingBytes -= use.bytes
            }
        }
        return runs
    }

    func drop(_ run: RecordOverflow.Run, _ outcome: (inout SinkCounters) -> Void) {
        for use in run.uses {
            change(use: use.index) {
                $0.queuing -= use.records
                $0.queuingBytes -= use.bytes
                for _ in 0..<use.records { outcome(&$0) }
            }
        }
        settled.append(run.places)
        if let key = run.batchKey { settled.batchKeys.append(key) }
    }
}
