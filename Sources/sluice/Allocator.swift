import CLinux

enum Allocator {
    /// Makes glibc return freed buffers of 2 MB or more to the system. By default it raises that threshold up to 32 MB,
    /// so a node would keep the memory of a burst of large messages. A sanitizer's allocator ignores both calls.
    static func returnLargeBuffers() {
        let threshold: Int32 = 2 << 20
        mallopt(M_MMAP_THRESHOLD, threshold)
        // The ratio that glibc itself keeps. Its default of 128 KB would shrink and grow the heap for each large message.
        mallopt(M_TRIM_THRESHOLD, 2 * threshold)
    }

    /// By itself, glibc shrinks a heap only from its end, which one block in use prevents.
    @Sendable static func returnFreePages() { malloc_trim(0) }
}
