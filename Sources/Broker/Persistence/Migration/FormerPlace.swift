/// Where a session was before it came from another node, as far as messages know of it.
///
/// A node keeps on disk what it publishes for the sessions of one that is away. Who comes there later has had the same where it was, if that
/// one could be reached. [ADR-0013]
final class FormerPlace {
    /// The node, and those that could reach it, by slot.
    var nodes: UInt64
    /// The last link that had come up here when the session came, see ``LinkTurns``.
    var turn: UInt64
    /// When it had come there, and when it left; milliseconds since 1970 by this node's clock.
    var since: Int64
    var leftAt: Int64

    init(nodes: UInt64, turn: UInt64, since: Int64, leftAt: Int64) {
        (self.nodes, self.turn, self.since, self.leftAt) = (nodes, turn, since, leftAt)
    }

    static func of(_ session: Session) -> FormerPlace? {
        session.previousNode.map { unsafeDowncast($0, to: FormerPlace.self) }
    }

    /// A message's time comes out too late by as long as it was on the way. What was published a moment after the session had come there
    /// may also be older, and no other copy of it be left.
    private static let uncertainty: Int64 = 1000

    /// Whether the session has had there what another node published at that time, and has kept for this node while that was away.
    func had(_ message: Belated, _ turns: LinkTurns) -> Bool {
        nodes & 1 << UInt64(message.node) != 0 && turns.last(of: message.node) <= turn
            && (since == .min || message.publishedAt >= since + Self.uncertainty)
    }
}

/// Where a message comes from that was kept for this node while it was away.
struct Belated {
    /// The slot of the node that has kept it.
    var node: Int
    /// Milliseconds since 1970 by this node's clock, or a moment too late.
    var publishedAt: Int64
}
