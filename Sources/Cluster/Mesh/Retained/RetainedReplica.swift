package import Buffers
import DequeModule

/// What a node knows of all retained topics but their messages: the stamp of the last writer, and for deleted ones a
/// tombstone, so that an older message that comes back from behind a partition does not bring the topic back to life.
///
/// Nodes that meet send each other a digest of 1,024 sums over topics and stamps; each then sends the topics in which they
/// differ. Applying is idempotent and in any order comes to the same. A value: guarded with the messages themselves.
package struct RetainedReplica {
    package static let bucketCount = 1024
    /// Milliseconds by which ``syncedAt`` must be later than a tombstone before that is forgotten.
    package static let tombstoneLife: Int64 = 24 * 3600 * 1000
    /// Stamps that are further ahead of this node's clock are refused: one clock that is wrong by years would win for years.
    package static let largestLead: Int64 = 24 * 3600 * 1000

    package struct Entry: Equatable, Sendable {
        package var stamp: RetainedStamp
        package var isDeleted: Bool
    }

    package enum Admission: Sendable { case admitted, older, refused }

    private struct Known {
        var entry: Entry
        /// Whether it is among the ``tombstones``.
        var isQueued = false
    }

    /// Milliseconds since 1970 at which all members were last known to have this node's deletions.
    package var syncedAt = Int64.max
    private var clock = HybridClock()
    /// Whether another node's clock said the same when it was heard last. Without that a stamp that is far ahead may as well be right.
    package private(set) var isClockConfirmed = false
    private let origin: UInt64
    private let mostTombstones: Int
    private let mostTombstoneBytes: Int
    private var buckets: [[[UInt8]: Known]] = Array(repeating: [:], count: bucketCount)
    private var sums: [UInt64] = Array(repeating: 0, count: bucketCount)
    /// Topics that were deleted, each once, with the stamp of then; some have been written or deleted again since.
    private var tombstones: Deque<(topic: [UInt8], stamp: RetainedStamp)> = []
    package private(set) var tombstoneCount = 0
    /// About what they take.
    private var tombstoneBytes = 0

    /// - Parameters:
    ///   - origin: this node's number in stamps, the same in each of its lives.
    ///   - mostTombstones, mostTombstoneBytes: beyond them the oldest go first.
    package init(origin: UInt64, mostTombstones: Int = 1_000_000, mostTombstoneBytes: Int = 128 << 20) {
        self.origin = origin
        self.mostTombstones = mostTombstones
        self.mostTombstoneBytes = mostTombstoneBytes
    }

    package subscript(topic: Bytes) -> Entry? { buckets[Self.bucket(of: topic)][Array(topic)]?.entry }

    /// Topics that are in line to be forgotten; never more than have a message or a tombstone.
    package var queuedCount: Int { tombstones.count }

    /// Milliseconds since 1970 of the latest change that it has made or seen.
    package var latestTime: Int64 { HybridClock.wall(of: clock.last) }

    // MARK: What happens here

    /// A client of this node has set or deleted the topic's message.
    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - writer: nil for the broker itself.
    package mutating func write(_ topic: Bytes, isDeleted: Bool, wall: Int64, by writer: RetainedWriter? = nil)
        -> RetainedStamp
    {
        let stamp = RetainedStamp(
            time: clock.now(wall: wall, lead: isClockConfirmed ? Self.largestLead : .max),
            origin: writer?.origin ?? origin)
        put(topic, Entry(stamp: stamp, isDeleted: isDeleted))
        return stamp
    }

    /// The message has come to the end of its life; whoever has it, has its end.
    package mutating func expire(_ topic: Bytes) {
        guard let entry = self[topic], !entry.isDeleted else { return }
        put(topic, Entry(stamp: entry.stamp, isDeleted: true))
    }

    /// A message or tombstone from an earlier life of the node.
    package mutating func restore(_ topic: Bytes, stamp: RetainedStamp, isDeleted: Bool) {
        clock.observe(stamp.time)
        put(topic, Entry(stamp: stamp, isDeleted: isDeleted))
    }

    /// Forgets tombstones that have been there long enough, or for which there is no room.
    /// - Parameter most: bounds the work. Two for each deletion keep the tombstones within their bounds.
    /// - Returns: the topics that have none any more.
    package mutating func sweep(wall: Int64, most: Int = 1000) -> [[UInt8]] {
        var gone: [[UInt8]] = []
        for _ in 0..<most {
            guard let first = tombstones.first else { break }
            let entry = first.topic.withUnsafeBytes { self[$0] }
            guard let entry, entry.isDeleted else {
                // It has a message again.
                tombstones.removeFirst()
                first.topic.withUnsafeBytes { buckets[Self.bucket(of: $0)][first.topic]?.isQueued = false }
                gone.append(first.topic)
                continue
            }
            if entry.stamp != first.stamp {
                // Deleted once more: it stands behind those that are older now.
                tombstones.removeFirst()
                tombstones.append((first.topic, entry.stamp))
                continue
            }
            if isAhead(entry.stamp, wall) {
                // It counts from now, like what is told to others.
                _ = first.topic.withUnsafeBytes { write($0, isDeleted: true, wall: wall) }
                continue
            }
            let isOld = HybridClock.wall(of: entry.stamp.time) < min(wall, syncedAt) - Self.tombstoneLife
            guard isOld || tombstoneCount > mostTombstones || tombstoneBytes > mostTombstoneBytes else { break }
            tombstones.removeFirst()
            first.topic.withUnsafeBytes { remove($0) }
            gone.append(first.topic)
        }
        return gone
    }

    // MARK: What others say

    /// Whether what another node says of the topic is news; then it is taken in.
    /// - Parameter wall: milliseconds since 1970.
    package mutating func admit(_ topic: Bytes, stamp: RetainedStamp, isDeleted: Bool, wall: Int64) -> Admission {
        let time = HybridClock.wall(of: stamp.time)
        guard time <= wall + Self.largestLead else { return .refused }
        if let entry = self[topic], !stamp.replaces(entry.stamp), !isAhead(entry.stamp, wall) { return .older }
        clock.observe(stamp.time)
        put(topic, Entry(stamp: stamp, isDeleted: isDeleted))
        return .admitted
    }

    /// Takes an admitted entry back: its message could not be kept.
    package mutating func revert(_ topic: Bytes, to entry: Entry?) {
        if let entry { put(topic, entry) } else { remove(topic) }
    }

    // MARK: Digests

    /// The batch that shows another node what is here.
    /// - Parameter wall: milliseconds since 1970.
    package func digest(wall: Int64) -> OutputBuffer {
        let batch = OutputBuffer(capacity: 16 + 8 * Self.bucketCount)
        batch.append(StateBatch.retainedDigest.rawValue)
        batch.append(littleEndian: wall)
        for sum in sums { batch.append(littleEndian: sum) }
        return batch
    }

    /// - Returns: the buckets that are not the same here; nil when the bytes are no digest.
    package mutating func differences(from digest: Bytes, wall: Int64) -> [Int]? {
        var reader = StoredReader(digest)
        guard StateBatch(rawValue: reader.byte()) == .retainedDigest else { return nil }
        let (ahead, overflows) = wall.subtractingReportingOverflow(reader.integer(Int64.self))
        var different: [Int] = []
        for bucket in 0..<Self.bucketCount where reader.integer(UInt64.self) != sums[bucket] {
            different.append(bucket)
        }
        guard reader.isComplete else { return nil }
        isClockConfirmed = !overflows && ahead.magnitude <= UInt64(Self.largestLead)
        return different
    }

    /// - Parameter wall: milliseconds since 1970.
    package mutating func entries(in bucket: Int, wall: Int64) -> [(topic: [UInt8], entry: Entry)] {
        // From a time when this node's clock was wrong: as of now they count elsewhere, too.
        for (topic, known) in buckets[bucket] where isAhead(known.entry.stamp, wall) {
            _ = topic.withUnsafeBytes { write($0, isDeleted: known.entry.isDeleted, wall: wall) }
        }
        return buckets[bucket].map { ($0.key, $0.value.entry) }
    }

    /// Whether no other node takes it, as the clock of this one was wrong when it was made, and no longer is.
    private func isAhead(_ stamp: RetainedStamp, _ wall: Int64) -> Bool {
        isClockConfirmed && HybridClock.wall(of: stamp.time) > wall + Self.largestLead
    }

    // MARK: Buckets

    private static func bucket(of topic: Bytes) -> Int { Int(wireHash(topic) % UInt64(bucketCount)) }

    /// Not whether it is deleted: a message that has expired here and there not yet is no difference.
    private static func sum(_ topic: Bytes, _ stamp: RetainedStamp) -> UInt64 {
        wireHash(topic, seed: stamp.time &* 0x9FB2_1C65_1E98_DF25 ^ stamp.origin)
    }

    private mutating func put(_ topic: Bytes, _ entry: Entry) {
        let bucket = Self.bucket(of: topic)
        let key = Array(topic)
        let old = buckets[bucket][key]
        if let old { forget(old.entry, topic, bucket) }
        sums[bucket] ^= Self.sum(topic, entry.stamp)
        var known = Known(entry: entry, isQueued: old?.isQueued ?? false)
        if entry.isDeleted {
            tombstoneCount += 1
            tombstoneBytes += Self.size(of: topic)
            if !known.isQueued { tombstones.append((key, entry.stamp)) }
            known.isQueued = true
        }
        buckets[bucket][key] = known
    }

    private mutating func remove(_ topic: Bytes) {
        let bucket = Self.bucket(of: topic)
        guard let old = buckets[bucket].removeValue(forKey: Array(topic)) else { return }
        forget(old.entry, topic, bucket)
    }

    private mutating func forget(_ entry: Entry, _ topic: Bytes, _ bucket: Int) {
        sums[bucket] ^= Self.sum(topic, entry.stamp)
        guard entry.isDeleted else { return }
        tombstoneCount -= 1
        tombstoneBytes -= Self.size(of: topic)
    }

    /// In two tables.
    private static func size(of topic: Bytes) -> Int { topic.count + 128 }
}
