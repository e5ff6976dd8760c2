import Glibc
import Synchronization

/// A reader-writer lock for state that every shard reads for each message, and that changes rarely by comparison.
///
/// A reading shard writes only a flag in a cache line of its own, so readers do not slow each other down. A writer takes
/// the mutex, announces itself and waits for the flags to clear; a shard that arrives meanwhile reads under the mutex.
///
/// `@unchecked Sendable`: the flags are atomics, and their memory lives as long as the lock.
final class ShardedLock: @unchecked Sendable {
    static let maxShards = 64
    /// Two cache lines, since processors fetch them in pairs.
    private static let flagSpacing = 128

    private let mutex = Mutex(())
    /// The writer's flag, then one for each shard.
    private let flags = UnsafeMutablePointer<Atomic<Bool>>.allocate(capacity: (maxShards + 1) * flagSpacing)

    init() {
        for number in 0...Self.maxShards { flag(number).initialize(to: Atomic(false)) }
    }

    deinit { flags.deallocate() }

    @inline(__always)
    private func flag(_ number: Int) -> UnsafeMutablePointer<Atomic<Bool>> { flags + number &* Self.flagSpacing }

    /// In a tick of that shard. `body` must not take this lock again.
    @inline(__always)
    func read(on shard: Int, _ body: () -> Void) {
        let isReading = flag(shard &+ 1)
        assert(!isReading.pointee.load(ordering: .relaxed), "a shard reads on one thread at a time")
        // Sequentially consistent on both sides: either the writer sees this flag, or this shard sees the writer's.
        isReading.pointee.store(true, ordering: .sequentiallyConsistent)
        guard !flag(0).pointee.load(ordering: .sequentiallyConsistent) else {
            isReading.pointee.store(false, ordering: .releasing)
            return read(body)
        }
        body()
        isReading.pointee.store(false, ordering: .releasing)
    }

    /// From any thread. It excludes writers, but not the shards' reads.
    @inline(never)
    func read<Result>(_ body: () -> Result) -> Result {
        var result: Result?
        mutex.withLock { _ in result = body() }
        return result.unsafelyUnwrapped
    }

    func write<Result>(_ body: () -> Result) -> Result {
        read {
            flag(0).pointee.store(true, ordering: .sequentiallyConsistent)
            defer { flag(0).pointee.store(false, ordering: .releasing) }
            for shard in 0..<Self.maxShards {
                var spins = 0
                while flag(shard + 1).pointee.load(ordering: .sequentiallyConsistent) {
                    spins += 1
                    // A match takes well under a microsecond, unless its thread has lost the processor.
                    if spins > 2000 { sched_yield() }
                }
            }
            return body()
        }
    }
}
