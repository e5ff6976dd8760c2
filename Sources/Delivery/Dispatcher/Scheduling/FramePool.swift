import RowQueue

/// Memory for single frames. Small blocks are reused, so a steady flow allocates nothing. Confined to one thread.
struct FramePool: ~Copyable {
    private static let step = 64
    private static let maxPooled = 4096

    /// By size class. A free block begins with the address of the next.
    private var free = [UnsafeMutableRawPointer?](repeating: nil, count: maxPooled / step + 1)
    private var room: Int

    /// - Parameter bytes: of the free blocks that it may hold.
    init(bytes: Int) { room = bytes }

    deinit {
        for var next in free {
            while let block = next {
                next = block.load(as: UnsafeMutableRawPointer?.self)
                block.deallocate()
            }
        }
    }

    mutating func copy(_ frame: RowFrame) -> RowFrame {
        let size = (frame.length + Self.step - 1) / Self.step
        let block: UnsafeMutableRawPointer
        if size < free.count, let reused = free[size] {
            free[size] = reused.load(as: UnsafeMutableRawPointer?.self)
            room += size * Self.step
            block = reused
        } else {
            block = .allocate(byteCount: size * Self.step, alignment: 8)
        }
        block.copyMemory(from: frame.start, byteCount: frame.length)
        return RowFrame(start: block)
    }

    mutating func release(_ frame: RowFrame) {
        let size = (frame.length + Self.step - 1) / Self.step
        let block = UnsafeMutableRawPointer(mutating: frame.start)
        guard size < free.count, room >= size * Self.step else { return block.deallocate() }
        block.storeBytes(of: free[size], as: UnsafeMutableRawPointer?.self)
        free[size] = block
        room -= size * Self.step
    }
}
