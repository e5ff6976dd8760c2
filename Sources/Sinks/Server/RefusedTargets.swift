import Dispatcher
import RowQueue

/// The rows of one order key for one target. They stay in order even if the server refuses the target.
struct RowStream: Hashable {
    let key: UInt64
    /// A hash.
    let target: UInt64

    init(_ row: RowFrame) {
        key = row.header.orderKey
        target = stableHash(row.target)
    }
}

/// The targets, such as topics, that the server refused when it last got rows for them. Pure.
///
/// A server may allow a target in the middle of a transfer, and then takes the later rows without the first. So a refused target
/// gets one row of each order key at a time, until a row is confirmed.
struct RefusedTargets {
    /// More than a batch has rows. Beyond it all are forgotten, and noted again at their next refusal.
    private static let maxCount = 1 << 16

    private let keepsOrder: Bool
    private var hashes: Set<UInt64> = []

    init(keepsOrder: Bool) { self.keepsOrder = keepsOrder }

    /// - Parameter confirmed: positions in the batch, like `refused`.
    mutating func note(confirmed: [Int], refused: [Int], of batch: SinkBatch) {
        guard keepsOrder else { return }
        for row in confirmed where !hashes.isEmpty { hashes.remove(stableHash(batch[row].target)) }
        if hashes.count + refused.count > Self.maxCount { hashes = [] }
        for row in refused { hashes.insert(stableHash(batch[row].target)) }
    }

    /// The rows that wait for a later transfer: those after a stream's first for a refused target, and all later ones of their
    /// order key.
    /// - Parameter blocked: the streams that were refused in this attempt. Their keys' other rows overtake them anyway, so those
    ///   wait only for their own stream. Otherwise every retry would take a transfer for each refused target of a key.
    func heldRows(among rows: [Int], of batch: SinkBatch, blocked: Set<RowStream>) -> Set<Int> {
        guard !hashes.isEmpty else { return [] }
        let blockedKeys = Set(blocked.map(\.key))
        var (held, heldKeys, tried) = (Set<Int>(), Set<UInt64>(), Set<RowStream>())
        for row in rows {
            let stream = RowStream(batch[row])
            guard heldKeys.contains(stream.key) || hashes.contains(stream.target) && !tried.insert(stream).inserted
            else { continue }
            held.insert(row)
            if !blockedKeys.contains(stream.key) { heldKeys.insert(stream.key) }
        }
        return held
    }
}
