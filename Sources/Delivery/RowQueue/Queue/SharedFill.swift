/// How full the replicated rows make an action's buffer, for `on_full: refuse` and `block`. Pure. [ADR-0037]
package struct SharedFill: Equatable {
    /// Publishers on other nodes learn of a full buffer late, and add about this much at most.
    private static let slackBytes = 64 << 20

    /// Publishers are to be refused, or to wait.
    package private(set) var isFull = false
    /// Rows on which no acknowledgement depends are to be dropped.
    package private(set) var isOverfull = false

    package init() {}

    /// The sender decides when the buffer is full. The size decides while there is no sender, or it has not reported, and it
    /// keeps the buffer full while a new sender is still counting the rows.
    /// - Parameters:
    ///   - bytes: of the rows in the shared log; nil if no core tells, which changes nothing.
    ///   - isSenderFull: nil without a report of the sender.
    package mutating func update(bytes: Int?, maxBytes: Int, isSenderFull: Bool?) {
        guard let bytes else { return }
        isFull = isSenderFull == true || (isFull || isSenderFull == nil) && bytes > maxBytes
        isOverfull = (bytes - Self.slackBytes) / 2 > maxBytes
    }
}
