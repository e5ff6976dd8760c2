/// In which order links to other nodes have come up: each gets the next number.
final class LinkTurns: Sendable {
    private let state = Guarded((last: UInt64(0), bySlot: [UInt64](repeating: 0, count: 64)))

    func up(_ slot: Int) {
        state.withLock { state in
            state.last += 1
            state.bySlot[slot] = state.last
        }
    }

    /// The link that came up last.
    var last: UInt64 { state.withLock { $0.last } }

    /// The last one to that node.
    func last(of slot: Int) -> UInt64 { state.withLock { $0.bySlot[slot] } }
}
