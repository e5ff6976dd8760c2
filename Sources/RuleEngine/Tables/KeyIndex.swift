package import Buffers
import Glibc

/// Bytes by key, in numbered slots. A key and its state share one allocation. Changes are confined to one thread.
package final class KeyIndex {
    private struct Slot {
        /// Nil for a free slot.
        var memory: UnsafeMutableRawPointer?
        var keyCount: UInt32 = 0
        var stateCount: UInt32 = 0
        var hash: UInt32 = 0
    }

    private let seed: DigestSeed
    private var slots: ContiguousArray<Slot> = []
    private var freeSlots: [Int32] = []
    /// Slots by open addressing, -1 for none. Its size is a power of two, and at least twice ``count``.
    private var buckets: ContiguousArray<Int32> = []
    package private(set) var count = 0
    /// Of all keys and states.
    package private(set) var contentBytes = 0

    package init(seed: RandomSource) {
        var random = seed
        self.seed = DigestSeed(&random)
    }

    deinit { for slot in slots { free(slot.memory) } }

    /// All slots are below it.
    package var slotLimit: Int { slots.count }

    package func isUsed(_ slot: Int) -> Bool { slots[slot].memory != nil }

    package func key(of slot: Int) -> Bytes { Bytes(start: slots[slot].memory, count: Int(slots[slot].keyCount)) }

    /// Valid until the slot's next change of size.
    package func state(of slot: Int) -> UnsafeMutableRawBufferPointer {
        let entry = slots[slot]
        return UnsafeMutableRawBufferPointer(
            start: entry.memory.map { $0 + Int(entry.keyCount) }, count: Int(entry.stateCount))
    }

    package func find(_ key: Bytes) -> Int? {
        guard count > 0 else { return nil }
        let hash = hash(key)
        var bucket = home(hash)
        while case let slot = Int(buckets[bucket]), slot >= 0 {
            if slots[slot].hash == hash, compareBytes(self.key(of: slot), key) == 0 { return slot }
            bucket = next(bucket)
        }
        return nil
    }

    /// - Parameter key: has no slot.
    @discardableResult
    package func add(_ key: Bytes, state: Bytes) -> Int {
        if (count + 1) * 2 > buckets.count {
            buckets = ContiguousArray(repeating: -1, count: max(16, buckets.count * 2))
            for slot in slots.indices where isUsed(slot) { link(slot) }
        }
        let slot = freeSlots.popLast().map { Int($0) } ?? slots.count
        if slot == slots.count { slots.append(Slot()) }
        slots[slot] = Slot(
            memory: malloc(max(1, key.count + state.count)), keyCount: UInt32(key.count),
            stateCount: UInt32(state.count),
            hash: hash(key))
        UnsafeMutableRawBufferPointer(mutating: self.key(of: slot)).copyMemory(from: key)
        self.state(of: slot).copyMemory(from: state)
        link(slot)
        count += 1
        contentBytes += key.count + state.count
        return slot
    }

    /// - Parameter state: lies outside the index.
    package func replaceState(of slot: Int, with state: Bytes) {
        let entry = slots[slot]
        if state.count != entry.stateCount {
            slots[slot].memory = realloc(entry.memory, max(1, Int(entry.keyCount) + state.count))
            slots[slot].stateCount = UInt32(state.count)
            contentBytes += state.count - Int(entry.stateCount)
        }
        self.state(of: slot).copyMemory(from: state)
    }

    package func remove(_ slot: Int) {
        assert(isUsed(slot), "A slot is removed once.")
        var gap = home(slots[slot].hash)
        while buckets[gap] != slot { gap = next(gap) }
        // Later entries of the run move back, so that no search ends early.
        let mask = buckets.count - 1
        var bucket = next(gap)
        while buckets[bucket] >= 0 {
            if (bucket - home(slots[Int(buckets[bucket])].hash)) & mask >= (bucket - gap) & mask {
                buckets[gap] = buckets[bucket]
                gap = bucket
            }
            bucket = next(bucket)
        }
        buckets[gap] = -1
        count -= 1
        contentBytes -= Int(slots[slot].keyCount + slots[slot].stateCount)
        free(slots[slot].memory)
        slots[slot] = Slot()
        freeSlots.append(Int32(slot))
    }

    private func hash(_ key: Bytes) -> UInt32 { UInt32(truncatingIfNeeded: seed.digest(key).first) }
    private func home(_ hash: UInt32) -> Int { Int(hash) & (buckets.count - 1) }
    private func next(_ bucket: Int) -> Int { (bucket + 1) & (buckets.count - 1) }

    private func link(_ slot: Int) {
        var bucket = home(slots[slot].hash)
        while buckets[bucket] >= 0 { bucket = next(bucket) }
        buckets[bucket] = Int32(slot)
    }
}
