public import Buffers

/// A node of a ``TopicIndex``, which owns it. One allocation holds this header, room for one element, and the label.
@usableFromInline
struct FilterNode<Element> {
    @usableFromInline typealias Pointer = UnsafeMutablePointer<FilterNode>

    /// Nil for the root.
    @usableFromInline var parent: Pointer?
    /// The children whose label begins with `+` and with `#`.
    @usableFromInline var singleLevel: Pointer?
    @usableFromInline var multiLevel: Pointer?
    /// Inside this allocation while `capacity` is 1.
    @usableFromInline var storage: UnsafeMutablePointer<Element>
    @usableFromInline let labelStart: UnsafeMutableRawPointer
    @usableFromInline var labelCount: Int32
    @usableFromInline var count: Int32 = 0
    private var capacity: Int32 = 1
    @usableFromInline var literalChildren: Int32 = 0

    @inlinable var label: Bytes { Bytes(start: labelStart, count: Int(labelCount)) }

    /// Those of the filter that ends with this node, in the order of their insertion.
    var elements: UnsafeBufferPointer<Element> { UnsafeBufferPointer(start: storage, count: Int(count)) }

    var isBare: Bool { count == 0 && literalChildren == 0 && singleLevel == nil && multiLevel == nil }

    static func make(parent: Pointer?, label: Bytes) -> Pointer {
        let alignment = max(MemoryLayout<Self>.alignment, MemoryLayout<Element>.alignment)
        let elementOffset = (MemoryLayout<Self>.stride + alignment - 1) / alignment * alignment
        let labelOffset = elementOffset + MemoryLayout<Element>.stride
        let memory = UnsafeMutableRawPointer.allocate(byteCount: labelOffset + label.count, alignment: alignment)
        UnsafeMutableRawBufferPointer(start: memory + labelOffset, count: label.count).copyMemory(from: label)
        let node = FilterNode(
            parent: parent, storage: (memory + elementOffset).bindMemory(to: Element.self, capacity: 1),
            labelStart: memory + labelOffset, labelCount: Int32(label.count))
        return memory.initializeMemory(as: Self.self, repeating: node, count: 1)
    }

    private init(
        parent: Pointer?, storage: UnsafeMutablePointer<Element>, labelStart: UnsafeMutableRawPointer, labelCount: Int32
    ) {
        self.parent = parent
        self.storage = storage
        self.labelStart = labelStart
        self.labelCount = labelCount
    }

    static func destroy(_ node: Pointer) {
        node.pointee.storage.deinitialize(count: Int(node.pointee.count))
        if node.pointee.capacity > 1 { node.pointee.storage.deallocate() }
        UnsafeMutableRawPointer(node).deallocate()
    }

    @inlinable @inline(__always)
    func forEachElement(_ body: (UnsafePointer<Element>) -> Void) {
        for position in 0..<Int(count) { body(storage + position) }
    }

    mutating func append(_ element: Element) {
        if count == capacity { resize(to: capacity * 2) }
        (storage + Int(count)).initialize(to: element)
        count += 1
    }

    /// - Returns: how many were removed.
    mutating func removeAll(where isRemoved: (Element) -> Bool) -> Int {
        var kept = 0
        for position in 0..<Int(count) {
            if isRemoved(storage[position]) {
                (storage + position).deinitialize(count: 1)
                continue
            }
            if kept < position { (storage + kept).moveInitialize(from: storage + position, count: 1) }
            kept += 1
        }
        let removed = Int(count) - kept
        count = Int32(kept)
        if capacity > 8, count < capacity / 4 { resize(to: max(2, count * 2)) }
        return removed
    }

    mutating func dropFromLabel(_ length: Int) {
        labelCount -= Int32(length)
        labelStart.copyMemory(from: labelStart + length, byteCount: Int(labelCount))
    }

    private mutating func resize(to newCapacity: Int32) {
        assert(newCapacity > 1 && newCapacity >= count)
        let resized = UnsafeMutablePointer<Element>.allocate(capacity: Int(newCapacity))
        resized.moveInitialize(from: storage, count: Int(count))
        if capacity > 1 { storage.deallocate() }
        (storage, capacity) = (resized, newCapacity)
    }
}
