import MQTTCodec
import RowQueue

/// The arrivals of the rows: those of a key come in order, and a QoS 2 message has one delivery id.
///
/// The only exceptions to the order are those of docs/reference/guarantees.md: a dead letter that is replayed, and a row in a
/// node's own buffer, which is ordered only among the rows of that node.
final class RowOrder {
    private struct Arrival {
        let rank: Int
        let id: String
        /// The node that has sent it from its own buffer.
        let buffer: SimulatedNode?
    }

    private unowned let world: World
    /// The first of each row.
    private var arrivals: [Row: Arrival] = [:]
    /// The nodes that may have made the row of the acknowledged message.
    private var makers: [Row: [SimulatedNode]] = [:]
    /// The node that has made an attempt from its own buffer, where a dead letter stays too.
    private var senders: [Row: SimulatedNode] = [:]

    init(in world: World) { self.world = world }

    func hasArrived(_ row: Row) -> Bool { arrivals[row] != nil }

    func noteArrival(of row: Row, in frame: RowFrame, from node: SimulatedNode, stream: Stream) {
        guard let first = arrivals[row] else {
            return arrivals[row] = Arrival(
                rank: arrivals.count, id: frame.id.text, buffer: frame.place.isShared ? nil : node)
        }
        guard stream.qos == .exactlyOnce, first.id != frame.id.text else { return }
        let message = stream.messages[row.number]
        // A node's own buffer has forgotten the first row.
        if message.transmissions > 1, let buffer = first.buffer,
            world.rows.mayHaveLostData(buffer, since: message.sentAt)
        {
            return
        }
        // A second node has made the row for its own buffer, after an edit of the address. [docs/reference/guarantees.md]
        let urls = world.rows.books(since: row).compactMap { $0.webhook(for: row.receiver)?.url }
        if message.hasMoved, first.buffer != nil || !frame.place.isShared, Set(urls).count > 1 { return }
        world.report(
            .rowTwoIDs,
            "\(row), first sent to \(message.firstNode.name) at \(message.sentAt) ms, has arrived with two ids")
    }

    /// The node whose own buffer may have the only copy of the row.
    func holder(of row: Row) -> SimulatedNode? { senders[row] ?? writer(of: row) }

    func noteAttempt(of row: Row, in frame: RowFrame, from node: SimulatedNode) {
        senders[row] = frame.place.isShared ? nil : node
    }

    func noteAcknowledgement(of row: Row, by node: SimulatedNode, stream: Stream, mayBeDropped: Bool) {
        let first = stream.messages[row.number].firstNode
        // A QoS 2 message gives its row where it arrives first. That row is also all that a full buffer may leave.
        makers[row] = stream.qos == .exactlyOnce || mayBeDropped ? [first, node] : [node]
    }

    /// The node that has put this very row into its own buffer.
    private func writer(of row: Row) -> SimulatedNode? { makers[row]?.last { $0.ownBuffer.hasTaken(row) } }

    /// - Parameter rows: of one stream, receiver and key, ascending, and none has been a dead letter.
    func check(_ rows: [Row], of stream: Stream) {
        let arrived = rows.compactMap { row in arrivals[row].map { (row: row, arrival: $0) } }
        var highestRank = -1
        for (index, later) in arrived.enumerated() {
            defer { highestRank = max(highestRank, later.arrival.rank) }
            guard later.arrival.rank < highestRank else { continue }
            for earlier in arrived[..<index]
            where later.arrival.rank < earlier.arrival.rank && !mayOvertake(later, earlier, in: stream) {
                let message = stream.messages[later.row.number]
                return world.report(
                    .rowOrder,
                    "\(later.row), sent to \(message.firstNode.name) at \(message.sentAt) ms, has overtaken \(earlier.row)"
                )
            }
        }
    }

    private func mayOvertake(
        _ later: (row: Row, arrival: Arrival), _ earlier: (row: Row, arrival: Arrival), in stream: Stream
    ) -> Bool {
        if let buffer = later.arrival.buffer { return earlier.arrival.buffer !== buffer }
        guard let node = earlier.arrival.buffer ?? writer(of: earlier.row) else { return false }
        let message = stream.messages[later.row.number]
        return message.hasMoved || message.firstNode !== node
    }
}
