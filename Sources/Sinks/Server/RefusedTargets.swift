import Dispatcher
import RowQueue

/// The targets, such as topics, that the server refused when it last got rows for them. Pure.
///
/// A server may allow a target in the middle of a transfer, and then takes the later rows without the first. So a refused target
/// gets one row at a time until a row is confirmed.
struct RefusedTargets {
    /// More than a batch has rows. Beyond it all are forgotten, and noted again at their next refusal.
    private static let maxCount = 1 << 16

    private let keepsOrder: Bool
    private var hashes: Set<UInt64> = []

    init(keepsOrder: Bool) { self.keepsOrder = keepsOrder }

    /// - Parameters:
    ///   - confirmed: positions in the batch, like `refused`.
    mutating func note(confirmed: [Int], refused: [Int], of batch: SinkBatch) {
        guard keepsOrder else { return }
        for row in confirmed where !hashes.isEmpty { hashes.remove(stableHash(batch[row].target)) }
        if hashes.count + refused.count > Self.maxCount { hashes = [] }
        for row in refused { hashes.insert(stableHash(batch[row].target)) }
    }

    /// The rows that wait for a later transfer: those after the first of a refused target, and all later ones of their order keys.
    func heldRows(among rows: [Int], of batch: SinkBatch) -> Set<Int> {
        guard !hashes.isEmpty else { return [] }
        var (held, heldKeys, tried) = (Set<Int>(), Set<UInt64>(), Set<UInt64>())
        for row in rows {
            let (key, target) = (batch[row].header.orderKey, stableHash(batch[row].target))
            guard heldKeys.contains(key) || hashes.contains(target) && !tried.insert(target).inserted else { continue }
            held.insert(row)
            heldKeys.insert(key)
        }
        return held
    }
}
