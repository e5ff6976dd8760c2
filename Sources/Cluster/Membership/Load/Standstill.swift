/// Notices when nothing goes any more. Pure.
package struct Standstill: Sendable {
    private let patience: Int64
    private var least = Int.max
    private var since: Int64 = 0

    /// - Parameter patience: milliseconds in which something has to go.
    package init(patience: Int64) { self.patience = patience }

    /// - Parameters:
    ///   - left: all that is still to go, of whatever kind: what goes first may take longer than the patience.
    ///   - now: monotonic milliseconds.
    /// - Returns: whether nothing has gone for too long.
    package mutating func lasts(left: Int, now: Int64) -> Bool {
        if left < least { (least, since) = (left, now) }
        return now - since >= patience
    }
}
