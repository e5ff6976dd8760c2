import Glibc

/// How often this process has called malloc and its kin, as `Benchmarks/malloc_count.c` counts it when it is preloaded.
struct AllocationCounter {
    private let counter: UnsafePointer<UInt64>

    /// - Returns: nil when nothing counts.
    init?() {
        guard let path = getenv("MALLOC_COUNT_FILE") else { return nil }
        let file = open(path, O_RDONLY)
        guard file >= 0 else { return nil }
        defer { close(file) }
        guard let page = mmap(nil, MemoryLayout<UInt64>.size, PROT_READ, MAP_SHARED, file, 0), page != MAP_FAILED else {
            return nil
        }
        counter = UnsafePointer(page.assumingMemoryBound(to: UInt64.self))
    }

    /// Allocations in a thousand calls, after a warm-up.
    func count(_ body: () -> Void) -> Double {
        for _ in 0..<100 { body() }
        let before = counter.pointee
        for _ in 0..<1_000 { body() }
        return Double(counter.pointee - before)
    }
}
