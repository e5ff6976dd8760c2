package import Buffers

/// An amount of disk space and of index memory: the size of a queue, or what is still free for queues. [ADR-0079]
package struct Room: Sendable, Equatable {
    /// No budget applies, as on a node without a store or with a full disk. Sums with it do not overflow.
    package static let unlimited = Room(bytes: 1 << 60, entries: 1 << 60)
    static let zero = Room(bytes: 0, entries: 0)

    package var bytes: Int
    /// An entry is a stored row or message. It takes memory in the index of each queue that has it.
    package var entries: Int

    package init(bytes: Int, entries: Int) { (self.bytes, self.entries) = (bytes, entries) }

    package init(_ input: inout StoredReader) {
        func amount() -> Int { min(max(0, input.integer()), Self.unlimited.bytes) }
        self.init(bytes: amount(), entries: amount())
    }

    package func append(to buffer: OutputBuffer) {
        for amount in [bytes, entries] { buffer.append(littleEndian: amount) }
    }

    static func + (a: Room, b: Room) -> Room { Room(bytes: a.bytes + b.bytes, entries: a.entries + b.entries) }

    func limited(to other: Room) -> Room { Room(bytes: min(bytes, other.bytes), entries: min(entries, other.entries)) }

    func scaled(by factor: Double) -> Room {
        Room(bytes: Int(Double(bytes) * factor), entries: Int(Double(entries) * factor))
    }

    /// The amounts are rounded down by less than 1 %, so that small changes need no report and no log entry.
    var rounded: Room {
        func round(_ amount: Int) -> Int {
            let shift = max(0, Int.bitWidth - amount.leadingZeroBitCount - 8)
            return (amount >> shift) << shift
        }
        return Room(bytes: round(bytes), entries: round(entries))
    }

    /// Whether a queue of that size has used its share: it may grow while it is smaller than what is still free.
    package func isFilled(by size: Room) -> Bool {
        size.entries > 0 && (size.bytes >= bytes || size.entries >= entries)
    }

    /// The bytes at which a queue of that size will have used its share, if no other queue changes.
    package func capacity(of size: Room) -> Int {
        let onDisk = (bytes + size.bytes) / 2
        guard size.entries > 0 else { return onDisk }
        let inMemory = Double(size.bytes) / Double(size.entries) * Double(entries + size.entries) / 2
        return Int(min(Double(onDisk), inMemory))
    }
}
