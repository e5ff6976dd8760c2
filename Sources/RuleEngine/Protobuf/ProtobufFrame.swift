/// What has been read of one message: a bit and a slot for each field, and then for each `oneof`.
///
/// Only the bits are cleared for a new message, so that a type with many fields costs little when few are sent.
struct ProtobufFrame {
    let bits: UnsafeMutablePointer<UInt64>
    /// A slot is initialized if its bit is set.
    let slots: UnsafeMutablePointer<Value>

    @inline(__always)
    func has(_ index: Int) -> Bool { bits[index &>> 6] & Self.bit(index) != 0 }

    @inline(__always)
    func set(_ index: Int, to value: Value) {
        bits[index &>> 6] |= Self.bit(index)
        slots[index] = value
    }

    func clear(_ index: Int) { bits[index &>> 6] &= ~Self.bit(index) }

    /// The number of elements that a repeated field has so far.
    @inline(__always)
    func count(_ index: Int) -> Int { has(index) ? Int(slots[index].count) : 0 }

    /// Counts an element without storing it.
    @inline(__always)
    func countElement(_ index: Int) {
        set(index, to: Value(kind: .undefined, bits: 0, count: UInt32(truncatingIfNeeded: count(index) &+ 1)))
    }

    /// Lengthens the array of a slot. Its capacity follows from its count: the next power of two, and at least 4.
    /// - Returns: the first of the new elements, which the caller initializes.
    @inline(__always)
    func extend<Element: BitwiseCopyable>(
        _ index: Int, by added: Int, of _: Element.Type, in arena: Arena
    ) throws(EvaluationError) -> UnsafeMutablePointer<Element> {
        assert(added > 0, "An array without elements has no memory.")
        let old = count(index)
        let new = old + added
        var start = old == 0 ? nil : elements(index, of: Element.self).baseAddress
        if old == 0 || new > Self.capacity(old) {
            let larger = try arena.allocate(Element.self, count: Self.capacity(new)).baseAddress.unsafelyUnwrapped
            if let start { larger.initialize(from: start, count: old) }
            start = larger
        }
        set(index, to: Value(kind: .array, bits: Value.address(start), count: UInt32(truncatingIfNeeded: new)))
        return start.unsafelyUnwrapped + old
    }

    /// The elements that ``extend(_:by:of:in:)`` has added.
    @inline(__always)
    func elements<Element>(_ index: Int, of _: Element.Type) -> UnsafeMutableBufferPointer<Element> {
        let start = UnsafeMutableRawPointer(mutating: slots[index].pointer)?.assumingMemoryBound(to: Element.self)
        return UnsafeMutableBufferPointer(start: start, count: Int(slots[index].count))
    }

    @inline(__always) private static func bit(_ index: Int) -> UInt64 { 1 &<< UInt64(truncatingIfNeeded: index) }

    @inline(__always)
    private static func capacity(_ count: Int) -> Int { 1 &<< (Int.bitWidth - ((count - 1) | 3).leadingZeroBitCount) }
}

/// The frames of the messages that are open. It takes memory for the deepest nesting, not for each message.
struct ProtobufFrameStack {
    private var chunk = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var used = 0

    @inline(__always)
    mutating func push(_ type: UnsafePointer<ProtobufMessage>, in arena: Arena) throws(EvaluationError) -> ProtobufFrame
    {
        let words = max(1, type.pointee.masks.count)
        let slotCount = type.pointee.fields.count &+ type.pointee.oneofCount
        let size = words &* 8 &+ slotCount &* MemoryLayout<Value>.stride
        if chunk.count &- used < size {
            // The open frames stay where they are.
            let count = max(size, chunk.count * 2, 512)
            chunk = UnsafeMutableRawBufferPointer(
                start: try arena.allocate(byteCount: count, alignment: 8), count: count)
            used = 0
        }
        let start = chunk.baseAddress.unsafelyUnwrapped + used
        used &+= size
        let bits = start.bindMemory(to: UInt64.self, capacity: words)
        if words == 1 { bits[0] = 0 } else { bits.initialize(repeating: 0, count: words) }
        return ProtobufFrame(bits: bits, slots: (start + words &* 8).bindMemory(to: Value.self, capacity: slotCount))
    }

    /// - Parameter frame: the last one pushed.
    @inline(__always)
    mutating func pop(_ frame: ProtobufFrame) {
        let offset = UnsafeMutableRawPointer(frame.bits) - chunk.baseAddress.unsafelyUnwrapped
        used = offset >= 0 && offset < chunk.count ? offset : 0
    }
}
