import Buffers
import Storage

/// Reads stored rows back into chunks. Confined to the worker's thread.
enum RunReader {
    /// - Parameters:
    ///   - damaged: gets the position of each row whose checksum is wrong.
    ///   - body: gets the others, in order.
    /// - Returns: false if they are not written yet, or a read failed. The caller tries again.
    static func read(
        _ positions: Range<UInt64>, of queue: StoredQueue, with reader: StoreReader, damaged: (UInt64) -> Void,
        _ body: (StoredMessage) -> Void
    ) -> Bool {
        var next = positions.lowerBound
        while next < positions.upperBound {
            let outcome = reader.read(queue, from: next, limit: Int(positions.upperBound - next)) { message in
                guard message.position < positions.upperBound else { return false }
                body(message)
                return true
            }
            switch outcome {
            case .end: return true
            case .more(let from): next = from
            case .pending(let position): return position >= positions.upperBound
            case .failed: return false
            case .damaged(let position):
                if position < positions.upperBound { damaged(position) }
                next = position + 1
            }
        }
        return true
    }
}

extension RecordChunk {
    /// Appends a record that was read back.
    /// - Parameters:
    ///   - target: for a record that brings none; asked only if the sink needs one.
    ///   - attemptMark: of the process that rendered it.
    func append(
        stored record: SinkRecord, at place: StoredPlace, use: UInt32, target: @autoclosure () -> [UInt8],
        attemptMark: @autoclosure () -> [UInt8]
    ) {
        var header = record.start.loadUnaligned(as: RecordHeader.self)
        (header.place, header.use) = (place, use)
        let mark = buffer.count
        append(record, header, target: header.targetLength == 0 ? target() : [])
        if header.holdsAttempt != 0, case let theirs = attemptMark(), theirs != AttemptNumber.digits {
            AttemptNumber.renew(theirs, in: buffer, from: mark + RecordHeader.size)
        }
    }

    /// Makes the records as old as their events: the time of their hand-over is unknown, and may span days.
    func takeAgesFromEvents() {
        let wall = WallClock.microseconds / 1000
        let now = MonotonicClock.nanoseconds
        var times: [Int64] = []
        forEachRecord { record in
            let queuedAt = RecordOrigin(record).requeuedAt ?? record.eventMilliseconds
            let age = max(0, wall.subtractingReportingOverflow(queuedAt).partialValue)
            // Expiry checks the first record only, so none counts as older than the one before it.
            times.append(max(times.last ?? .min, now - min(age, 1 << 40) * 1_000_000))
        }
        enqueuedAt = times.first ?? now
        self.times = times
    }
}
