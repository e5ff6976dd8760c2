import Buffers
import DequeModule
import RowQueue

/// Consecutive frames on their way to a scheduler.
///
/// `@unchecked Sendable`: it has one holder at a time: an appender or a feed, then the inbox, then the worker's thread.
final class RowChunk: @unchecked Sendable {
    /// It is filled up to this size, unless one row is larger.
    static let size = 64 * 1024

    let buffer: OutputBuffer
    var format: RowFormat?
    /// When its rows were queued; 0 if only their events tell.
    var queuedAt: Int64 = 0
    /// The same for each row, if they differ.
    var times = Deque<Int64>()
    /// Set if its rows have been sent as one batch, which is to keep its id.
    var batch: (attempts: Int, savedKey: [UInt8]?)?

    /// Whether a frame may be ``RowHeader/Flags/isUnrendered``.
    var hasUnrendered = false

    init(capacity: Int = RowChunk.size) { buffer = OutputBuffer(capacity: capacity) }

    var first: RowFrame? { buffer.isEmpty ? nil : buffer.bytes.baseAddress.map(RowFrame.init(start:)) }
    var firstQueuedAt: Int64 { times.first ?? queuedAt }

    /// The frame's bytes stay valid until the next append.
    func removeFirst() {
        guard let first else { return }
        buffer.consume(first.length)
        _ = times.popFirst()
    }

    /// Keeps the frames that pass, in order. The test may change a frame's header.
    func filter(_ isKept: (RowFrame) -> Bool) {
        var end = 0
        var index = 0
        var keptTimes = Deque<Int64>()
        let start = buffer.start + buffer.head
        buffer.forEachFrame { frame in
            defer { index += 1 }
            guard isKept(frame) else { return }
            let length = frame.length
            if frame.start != UnsafeRawPointer(start + end) {
                (start + end).copyMemory(from: frame.start, byteCount: length)
            }
            if !times.isEmpty { keptTimes.append(times[index]) }
            end += length
        }
        buffer.truncate(to: end)
        if !times.isEmpty { times = keptTimes }
    }

    func reset() {
        buffer.removeAll()
        format = nil
        batch = nil
        hasUnrendered = false
        if !times.isEmpty { times = [] }
    }
}
