package import Buffers
import Glibc

/// A message as it is read back. `body` is valid during the call that hands it over.
package struct StoredMessage {
    package var position: UInt64
    package var note: UInt32
    package var body: Bytes
}

/// How a reading ended.
package enum ReadOutcome: Sendable, Equatable {
    /// No more messages.
    case end
    /// The limit was reached, or the caller ended it: go on from here.
    case more(from: UInt64)
    /// The message at this position has been committed (or moved by compaction) but not written yet; it can be read
    /// when the log has moved on, which takes a moment.
    case pending(at: UInt64)
    /// The message at this position is not what was written. It has been reported as an event; remove it to go on.
    case damaged(at: UInt64)
    /// The read failed, and has been reported as an event. The message is not lost: try again later.
    case failed(at: UInt64, errno: Int32)
}

/// Reads messages back, with a buffer of its own. Confined to one thread.
///
/// Reads block for as long as the disk takes, when the kernel does not have the page: ask for few messages at a time.
package final class StoreReader {
    private static let windowBytes = 64 * 1024
    /// Unneeded bytes between two messages that are read over rather than read around.
    private static let gapBytes = 4096
    private static let pageMessages = 128

    private struct Item {
        var position: UInt64
        var entry: QueueEntry

        var segment: UInt32 { entry.location.segment }
        var start: Int { entry.location.offset }
        var end: Int { start + Int(entry.length) }
    }

    private let store: DurableStore
    private var buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: windowBytes, alignment: 16)
    private var items: ContiguousArray<Item> = []
    /// Where the items lie: one for each run of them that has the same.
    private var segments: ContiguousArray<Segment> = []
    /// What the buffer holds of the segment that is being read.
    private var window = 0..<0

    package init(_ store: DurableStore) { self.store = store }

    deinit { buffer.deallocate() }

    /// Reads messages in order, beginning with the first one at or behind `position`.
    ///
    /// - Parameters:
    ///   - limit: at most so many messages.
    ///   - body: returns false to end it behind this message.
    package func read(
        _ queue: StoredQueue, from position: UInt64 = 0, limit: Int, _ body: (StoredMessage) -> Bool
    ) -> ReadOutcome {
        // Nothing is kept: a segment that is held here could not give its room back.
        defer { segments.removeAll(keepingCapacity: true) }
        var next = position
        var left = limit
        while left > 0 {
            collect(queue, from: next, limit: min(left, Self.pageMessages))
            guard let last = items.last else { return .end }
            var index = 0
            for segment in segments {
                window = 0..<0
                while index < items.count, items[index].segment == segment.number {
                    if let outcome = deliver(index, of: segment, queue, body) { return outcome }
                    index += 1
                }
            }
            left -= items.count
            next = last.position + 1
        }
        return .more(from: next)
    }

    private func collect(_ queue: StoredQueue, from position: UInt64, limit: Int) {
        items.removeAll(keepingCapacity: true)
        segments.removeAll(keepingCapacity: true)
        store.lock.withLock {
            queue.entries.forEach(from: position) { position, entry in
                let item = Item(position: position, entry: entry)
                if item.segment != items.last?.segment {
                    guard let segment = store.index.segment(item.segment) else { return true }
                    segments.append(segment)
                }
                items.append(item)
                return items.count < limit
            }
        }
    }

    /// - Returns: nil to go on.
    @inline(__always)
    private func deliver(
        _ index: Int, of segment: Segment, _ queue: StoredQueue, _ body: (StoredMessage) -> Bool
    ) -> ReadOutcome? {
        let item = items[index]
        var isWritten: Bool { segment.written.load(ordering: .acquiring) >= item.end }
        guard isWritten || store.log.writeNow() && isWritten else { return .pending(at: item.position) }
        let code = load(index, of: segment)
        guard code >= 0 else {
            store.reportUnreadable(segment.path, errno: Int32(-code))
            return .failed(at: item.position, errno: Int32(-code))
        }
        let start = item.start - window.lowerBound
        let bytes = Bytes(rebasing: buffer[start..<min(start + Int(item.entry.length), window.count)])
        guard let message = Self.message(item.entry, bytes, queue, item.position, segment) else {
            store.report(Finding(.damaged, file: segment.path, offset: item.start, length: Int(item.entry.length)))
            return .damaged(at: item.position)
        }
        let goesOn = body(StoredMessage(position: item.position, note: item.entry.note, body: message))
        return goesOn ? nil : .more(from: item.position + 1)
    }

    /// Makes the window hold the message, as far as the file has it, and with it those that lie close behind.
    /// - Returns: negative errno when the disk fails.
    private func load(_ index: Int, of segment: Segment) -> Int {
        let start = items[index].start
        var end = items[index].end
        if start >= window.lowerBound, end <= window.upperBound { return 0 }
        let written = segment.written.load(ordering: .acquiring)
        for next in (index + 1)..<items.count {
            let item = items[next]
            guard item.segment == segment.number, item.start >= end, item.start - end <= Self.gapBytes,
                item.end - start <= Self.windowBytes, item.end <= written
            else { break }
            end = item.end
        }
        if end - start > buffer.count {
            buffer.deallocate()
            buffer = .allocate(byteCount: end - start, alignment: 16)
        }
        let count = segment.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<(end - start)]), at: start)
        window = start..<(start + max(0, count))
        return count
    }

    /// The body, if the bytes are what was written for this queue and position.
    private static func message(
        _ entry: QueueEntry, _ bytes: Bytes, _ queue: StoredQueue, _ position: UInt64, _ segment: Segment
    ) -> Bytes? {
        guard bytes.count == Int(entry.length) else { return nil }
        if entry.isShared { return sharedBody(bytes) }
        guard LogFormat.isIntact(bytes, at: entry.location, salt: segment.salt),
            bytes.raw(8, as: UInt64.self) >> 56 == UInt64(StoreRecord.message)
        else { return nil }
        let length = Int(bytes.raw(4, as: UInt32.self))
        let payload = Bytes(rebasing: bytes[LogFormat.frameBytes..<(LogFormat.frameBytes + length)])
        guard let message = StoreRecord.Message(payload), message.targetCount == 1,
            message.target(0).queue == queue.id, message.target(0).position == position
        else { return nil }
        return message.body
    }

    private static func sharedBody(_ bytes: Bytes) -> Bytes? {
        let start = LogFormat.frameBytes + StoreRecord.Message.prefixBytes
        guard bytes.count >= start else { return nil }
        let length = Int(bytes.raw(LogFormat.frameBytes, as: UInt32.self))
        guard StoreRecord.Message.sharedReadSize(body: length) == bytes.count else { return nil }
        let body = Bytes(rebasing: bytes[start..<(start + length)])
        guard bytes.raw(LogFormat.frameBytes + 8, as: UInt32.self) == StoreRecord.Message.bodyCheck(body) else {
            return nil
        }
        return body
    }
}
