import Buffers
import Synchronization

/// A batch on its way.
struct Batch {
    let number: UInt64
    let buffer: OutputBuffer
}

/// Where shards leave batches for one node until the mesh's thread takes them. Thread-safe: everything but the counts of bytes stands
/// under the lock, hence the unchecked conformance.
final class PeerOutbox: @unchecked Sendable {
    private let lock = Mutex(())
    private let limit: Int
    private var isUp = false
    private var association: UInt64 = 0
    /// Whether the mesh's thread has been told and has not come yet.
    private var isWoken = false
    private var hasOverflowed = false
    private var lastNumbers = [UInt64](repeating: 0, count: PeerOutbox.laneCount)
    private var pending = [[Batch]](repeating: [], count: PeerOutbox.laneCount)
    /// Not acknowledged, by ``weight(of:)``.
    private let bytes = Atomic<Int>(0)
    private let replicationBytes = Atomic<Int>(0)

    static let laneCount = MeshLane.allCases.count

    init(limit: Int) { self.limit = limit }

    var replicationBacklog: Int { replicationBytes.load(ordering: .relaxed) }
    var backlog: Int { bytes.load(ordering: .relaxed) }

    /// - Parameter expected: the association that the batch is for; nil for any.
    /// - Returns: the batch's number, or 0; and whether the mesh's thread must be woken.
    func post(_ batch: OutputBuffer, lane: Int, _ expected: UInt64?) -> (number: UInt64, wakes: Bool) {
        nonisolated(unsafe) let batch = batch
        return lock.withLock { _ in
            guard isUp, expected == nil || expected == association else { return (0, false) }
            let count = weight(of: batch)
            let wakes = !isWoken
            isWoken = true
            if bytes.load(ordering: .relaxed) + count > limit {
                isUp = false
                hasOverflowed = true
                return (0, wakes)
            }
            lastNumbers[lane] &+= 1
            bytes.add(count, ordering: .relaxed)
            if lane == Int(MeshLane.replication.rawValue) - 1 { replicationBytes.add(count, ordering: .relaxed) }
            pending[lane].append(Batch(number: lastNumbers[lane], buffer: batch))
            return (lastNumbers[lane], wakes)
        }
    }

    // MARK: The mesh's side

    func open(_ association: UInt64) {
        lock.withLock { _ in
            isUp = true
            self.association = association
            hasOverflowed = false
            for lane in 0..<Self.laneCount {
                lastNumbers[lane] = 0
                pending[lane].removeAll()
            }
            bytes.store(0, ordering: .relaxed)
            replicationBytes.store(0, ordering: .relaxed)
        }
    }

    /// Refuses further batches. Those that were posted can still be drained.
    func close() {
        lock.withLock { _ in
            isUp = false
            bytes.store(0, ordering: .relaxed)
            replicationBytes.store(0, ordering: .relaxed)
        }
    }

    /// Moves what waits to the lanes' ends.
    /// - Returns: false when more was posted than may wait.
    func drain(into lanes: [PeerLane]) -> Bool {
        lock.withLock { _ in
            isWoken = false
            for lane in 0..<Self.laneCount where !pending[lane].isEmpty {
                lanes[lane].unacknowledged.append(contentsOf: pending[lane])
                pending[lane].removeAll(keepingCapacity: pending[lane].count <= 1024)
            }
            return !hasOverflowed
        }
    }

    func acknowledged(_ bytes: Int, of lane: MeshLane) {
        self.bytes.subtract(bytes, ordering: .relaxed)
        if lane == .replication { replicationBytes.subtract(bytes, ordering: .relaxed) }
    }

    /// What a batch counts for: a message is not cut, and one may be larger than all that may wait.
    func weight(of batch: OutputBuffer) -> Int { min(batch.count, limit / 4) }
}
