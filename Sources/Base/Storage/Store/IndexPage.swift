import Buffers

/// The entries of 64 consecutive positions of a queue, packed. A slot is a position within the page.
///
/// Neighbouring messages mostly follow each other in the WAL and differ little, so each entry is encoded by its
/// difference to the one before it, in 1 to 21 bytes. The encoding is only ever in memory.
///
///     tag: the note's low six bits · 0x40: has a change · 0x80: has a gap
///     gap (varint): from the end of the previous message to this one
///     change (varint): length XOR the previous length · lowest bit: has a note
///     note (varint): the note's other bits XOR the previous ones
///
/// Gaps and lengths are multiples of 8, so they are rotated by three bits. A removal clears a bit, and
/// the page is encoded again when most of its entries are removed.
struct IndexPage {
    static let slots: UInt64 = 64

    private static let noteBits: UInt8 = 0x3F
    private static let hasChange: UInt8 = 0x40
    private static let hasGap: UInt8 = 0x80
    /// Enough for most full pages.
    private static let initialBytes = 232

    /// Its first position / 64.
    let number: UInt64
    /// A bit for each slot that has a message.
    private(set) var live: UInt64 = 0
    /// A bit for each slot that is in `bytes`, removed ones included.
    private var encoded: UInt64 = 0
    /// The entry that `bytes` ends with.
    private var last = QueueEntry.zero
    private var bytes: ContiguousArray<UInt8> = []

    init(number: UInt64) { self.number = number }

    var start: UInt64 { number * Self.slots }
    var isEmpty: Bool { live == 0 }
    /// With the 32 bytes of the array's header.
    var heapBytes: Int { bytes.capacity > 0 ? 32 + bytes.capacity : 0 }

    /// The bits of this slot and of all later ones. None from slot 64 on.
    static func mask(from slot: UInt64) -> UInt64 { UInt64.max << slot }

    /// The bits of this position and of all later ones.
    func mask(fromPosition position: UInt64) -> UInt64 { Self.mask(from: max(position, start) - start) }

    func get(_ slot: UInt64) -> QueueEntry? {
        var found: QueueEntry?
        forEach(in: 1 << slot) { _, entry in
            found = entry
            return true
        }
        return found
    }

    /// Visits the messages in the slots of `mask` in order, until `body` returns false.
    /// - Returns: false if `body` did.
    @inline(__always) @discardableResult
    func forEach(in mask: UInt64, _ body: (_ slot: UInt64, QueueEntry) -> Bool) -> Bool {
        assert(live & ~encoded == 0, "Each message is encoded.")
        var (wanted, rest) = (live & mask, encoded)
        var (entry, offset) = (QueueEntry.zero, 0)
        while wanted != 0 {
            let slot = rest.trailingZeroBitCount
            rest &= rest - 1
            decode(&entry, at: &offset)
            guard slot == wanted.trailingZeroBitCount else { continue }
            wanted &= wanted - 1
            if !body(UInt64(slot), entry) { return false }
        }
        return true
    }

    /// - Returns: the message that was there.
    mutating func set(_ slot: UInt64, _ entry: QueueEntry) -> QueueEntry? {
        guard encoded & Self.mask(from: slot) != 0 else {
            append(slot, entry)
            return nil
        }
        let old = get(slot)
        guard old != entry else { return old }
        var page = IndexPage(number: number)
        page.append(contentsOf: self, in: ~Self.mask(from: slot))
        page.append(slot, entry)
        page.append(contentsOf: self, in: Self.mask(from: slot + 1))
        self = page
        return old
    }

    /// Removes the messages in the slots of `mask`, and calls `body` with each.
    @inline(__always)
    mutating func clear(_ mask: UInt64, _ body: (QueueEntry) -> Void) {
        forEach(in: mask) { _, entry in
            body(entry)
            return true
        }
        live &= ~mask
        // Removed entries take memory, and are decoded on the way to later ones.
        guard isEmpty || encoded.nonzeroBitCount >= 8 + 3 * live.nonzeroBitCount else { return }
        var page = IndexPage(number: number)
        page.append(contentsOf: self, in: live)
        self = page
    }

    /// Frees the room for more entries.
    mutating func shrink() {
        if bytes.capacity - bytes.count >= 16 { bytes = bytes.withUnsafeBufferPointer { ContiguousArray($0) } }
    }

    // MARK: Encoding

    private mutating func append(contentsOf page: IndexPage, in mask: UInt64) {
        page.forEach(in: mask) { slot, entry in
            append(slot, entry)
            return true
        }
    }

    private mutating func append(_ slot: UInt64, _ entry: QueueEntry) {
        assert(slot < Self.slots && encoded & Self.mask(from: slot) == 0, "Slots are encoded in ascending order.")
        if encoded == 0 { bytes.reserveCapacity(Self.initialBytes) }
        let gap = (entry.place &- last.place &- UInt64(last.length)).rotatedRight(3)
        let note = UInt64((entry.note ^ last.note) >> 6)
        let change = UInt64((entry.length ^ last.length).rotatedRight(3)) << 1 | (note == 0 ? 0 : 1)
        let flags = (gap == 0 ? 0 : Self.hasGap) | (change == 0 ? 0 : Self.hasChange)
        bytes.append(UInt8(truncatingIfNeeded: entry.note) & Self.noteBits | flags)
        if gap != 0 { bytes.append(varint: gap) }
        if change != 0 { bytes.append(varint: change) }
        if note != 0 { bytes.append(varint: note) }
        last = entry
        encoded |= 1 << slot
        live |= 1 << slot
    }

    /// Turns an entry into the next one.
    @inline(__always)
    private func decode(_ entry: inout QueueEntry, at offset: inout Int) {
        let tag = bytes[offset]
        offset += 1
        entry.place &+= UInt64(entry.length)
        entry.note = entry.note & ~UInt32(Self.noteBits) | UInt32(tag & Self.noteBits)
        if tag & Self.hasGap != 0 { entry.place &+= bytes.varint(at: &offset).rotatedRight(64 - 3) }
        guard tag & Self.hasChange != 0 else { return }
        let change = bytes.varint(at: &offset)
        entry.length ^= UInt32(truncatingIfNeeded: change >> 1).rotatedRight(32 - 3)
        if change & 1 != 0 { entry.note ^= UInt32(truncatingIfNeeded: bytes.varint(at: &offset)) << 6 }
    }
}

extension FixedWidthInteger where Self: UnsignedInteger {
    @inline(__always)
    fileprivate func rotatedRight(_ count: Int) -> Self { self &>> count | self &<< (Self.bitWidth - count) }
}
