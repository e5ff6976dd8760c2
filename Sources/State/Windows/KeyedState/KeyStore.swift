import RuleEngine

internal import Buffers

/// The state of a rule's keys. Each key has one deadline, and the changes since the last checkpoint are tracked. A state
/// has the same bytes in memory and in a checkpoint.
final class KeyStore {
    /// Tells a store's entries in a checkpoint from those of the others.
    enum Role: UInt8 {
        /// Those of the last stage.
        case keys
        case changes, suppressions, tokens, deadbands
        /// Those of analytic functions that feed another stage.
        case cells
        /// The chunks of lists. They have no deadlines.
        case lists
        case retainedHops, orderedInputs
        /// See ``StoredAliases``. It counts towards no bound.
        case aliases
        /// See ``WindowTraces``. It counts towards no bound either, so that an archive changes no window.
        case traces

        var isFilter: Bool { (Self.changes.rawValue...Self.deadbands.rawValue).contains(rawValue) }
    }

    private struct Timer {
        var deadline: Int64 = 0
        var heapIndex: Int32 = 0
        var isChanged = false
    }

    /// What a key takes besides its bytes: its slot, timer and buckets, and the allocator's header.
    static let overhead = 72
    /// Set in the first byte of a checkpoint's entry that removes its key.
    static let removalFlag: UInt8 = 0x80

    let role: Role
    let index: KeyIndex
    private var timers: ContiguousArray<Timer> = []
    /// Slots as a binary heap by deadline and then key, so that the order of results does not depend on restarts.
    private var heap: ContiguousArray<Int32> = []
    private var changed: [Int32] = []
    private let removals = OutputBuffer()
    /// About the size of the next checkpoint's entries.
    private(set) var changedBytes = 0

    init(_ role: Role, seed: RandomSource) {
        self.role = role
        index = KeyIndex(seed: seed)
    }

    var count: Int { index.count }
    var bytes: Int { role == .aliases ? 0 : index.contentBytes + count * Self.overhead }
    var earliest: (slot: Int, deadline: Int64)? { heap.first.map { (Int($0), timers[Int($0)].deadline) } }
    var slots: some Sequence<Int> { heap.lazy.map { Int($0) } }

    func deadline(of slot: Int) -> Int64 { timers[slot].deadline }

    /// Valid until the slot's next change.
    func state(of slot: Int) -> Bytes { Bytes(index.state(of: slot)) }

    /// - Parameter key: has no slot.
    @discardableResult
    func add(_ key: Bytes, state: Bytes, deadline: Int64) -> Int {
        let slot = index.add(key, state: state)
        if slot == timers.count { timers.append(Timer()) }
        timers[slot].deadline = deadline
        if role != .lists {
            heap.append(Int32(slot))
            restore(heap.count - 1)
        }
        noteChange(of: slot)
        return slot
    }

    /// - Parameter known: the key's slot, if it has one.
    func set(_ key: Bytes, at known: Int?, state: Bytes, deadline: Int64) {
        guard let slot = known else { return _ = add(key, state: state, deadline: deadline) }
        if timers[slot].isChanged { changedBytes += state.count - index.state(of: slot).count }
        index.replaceState(of: slot, with: state)
        noteChange(of: slot)
        guard timers[slot].deadline != deadline else { return }
        timers[slot].deadline = deadline
        restore(Int(timers[slot].heapIndex))
    }

    /// For a state that was changed in place.
    @inline(__always)
    func noteChange(of slot: Int) {
        guard !timers[slot].isChanged else { return }
        timers[slot].isChanged = true
        changed.append(Int32(slot))
        changedBytes += 3 + index.key(of: slot).count + index.state(of: slot).count
    }

    func remove(_ slot: Int) {
        removals.append(role.rawValue | Self.removalFlag)
        ValueCodec.append(text: index.key(of: slot), to: removals)
        changedBytes += 2 + index.key(of: slot).count
        timers[slot].isChanged = false
        index.remove(slot)
        guard role != .lists else { return }
        let place = Int(timers[slot].heapIndex)
        let last = heap.removeLast()
        guard place < heap.count else { return }
        heap[place] = last
        restore(place)
    }

    /// Appends the entries of the keys that have changed, and forgets the changes.
    func takeChanges(into output: OutputBuffer?) {
        output?.append(removals.bytes)
        for slot in changed.lazy.map({ Int($0) }) where timers[slot].isChanged {
            timers[slot].isChanged = false
            guard let output else { continue }
            output.append(role.rawValue)
            ValueCodec.append(text: index.key(of: slot), to: output)
            ValueCodec.append(text: Bytes(index.state(of: slot)), to: output)
        }
        removals.removeAll()
        changed.removeAll(keepingCapacity: true)
        changedBytes = 0
    }

    // MARK: The heap

    private func precedes(_ first: Int32, _ second: Int32) -> Bool {
        let difference = timers[Int(first)].deadline - timers[Int(second)].deadline
        guard difference == 0 else { return difference < 0 }
        return compareBytes(index.key(of: Int(first)), index.key(of: Int(second))) < 0
    }

    /// Moves the slot at that place to where it belongs.
    private func restore(_ start: Int) {
        let slot = heap[start]
        var place = start
        while place > 0, precedes(slot, heap[(place - 1) / 2]) { place = fill(place, from: (place - 1) / 2) }
        while place >= start, case var child = 2 * place + 1, child < heap.count {
            if child + 1 < heap.count, precedes(heap[child + 1], heap[child]) { child += 1 }
            guard precedes(heap[child], slot) else { break }
            place = fill(place, from: child)
        }
        heap[place] = slot
        timers[Int(slot)].heapIndex = Int32(place)
    }

    private func fill(_ place: Int, from source: Int) -> Int {
        heap[place] = heap[source]
        timers[Int(heap[place])].heapIndex = Int32(place)
        return source
    }
}
