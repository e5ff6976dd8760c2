/// Classifies the sequence numbers that one subscription receives from one publisher.
///
/// Stores only the gaps, so a stream without loss takes constant memory.
final class SequenceTracker {
    enum Verdict {
        case inOrder, reordered, duplicate
        /// Older than a gap that was evicted: either late or a duplicate.
        case unknown
    }

    private static var maxGaps: Int { 16384 }

    /// Ascending. Includes the numbers before the first one received.
    private var gaps: [Range<Int>] = []
    private var evictedBelow = 0
    private var lowest = Int.max
    private var next = 0
    private var distinct = 0

    /// Numbers missing between the lowest and the highest received.
    var missing: Int { distinct == 0 ? 0 : next - lowest - distinct }

    /// Whether the number lies between the lowest and the highest received.
    func spans(_ sequence: Int) -> Bool { sequence >= lowest && sequence < next }

    /// - Parameter spareGaps: the gaps that all trackers together may still store.
    func record(_ sequence: Int, spareGaps: inout Int) -> Verdict {
        if sequence == next {
            accept(sequence)
            return .inOrder
        }
        let stored = gaps.count
        let verdict = recordOutOfSequence(sequence)
        if gaps.count > stored, gaps.count > Self.maxGaps || spareGaps <= 0 {
            let evicted = (gaps.count + 1) / 2
            evictedBelow = gaps[evicted - 1].upperBound
            gaps = Array(gaps[evicted...])
        }
        spareGaps -= gaps.count - stored
        return verdict
    }

    private func recordOutOfSequence(_ sequence: Int) -> Verdict {
        if sequence > next {
            gaps.append(next..<sequence)
            accept(sequence)
            return .inOrder
        }
        if sequence < evictedBelow { return .unknown }
        var (low, high) = (0, gaps.count)
        while low < high {
            let middle = (low + high) / 2
            if gaps[middle].upperBound <= sequence { low = middle + 1 } else { high = middle }
        }
        guard low < gaps.count, gaps[low].contains(sequence) else { return .duplicate }
        let gap = gaps.remove(at: low)
        if sequence + 1 < gap.upperBound { gaps.insert(sequence + 1..<gap.upperBound, at: low) }
        if gap.lowerBound < sequence { gaps.insert(gap.lowerBound..<sequence, at: low) }
        accept(sequence)
        return .reordered
    }

    private func accept(_ sequence: Int) {
        lowest = min(lowest, sequence)
        next = max(next, sequence + 1)
        distinct += 1
    }
}
