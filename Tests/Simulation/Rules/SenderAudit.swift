import RowQueue

/// The requests with replicated rows, from whichever core: a key has one sender at a time, a batch keeps its rows and so
/// its id, and a pause stops all senders.
final class SenderAudit {
    private struct Key: Hashable {
        let receiver: Int
        let topic: String
        let lane: Int

        init(_ row: Row) { (receiver, topic, lane) = (row.receiver, row.topic, row.lane) }
    }

    private struct Request {
        let node: SimulatedNode
        /// Until it is answered.
        let period: ClosedRange<Int64>
    }

    /// A replayed dead letter has its former id at another position.
    private struct StoredRow: Hashable {
        let id: DeliveryID
        let position: UInt64
    }

    /// Milliseconds after a fault in which a deposed sender may not know that it is.
    private static let faultMemory: Int64 = 5000
    private static let clusterFaults = Set(Fault.allCases).subtracting([.refusingReceivers, .noWayToReceivers])

    /// A webhook, from the confirmation of its pause until it is resumed.
    var pause: (receiver: Int, since: Int64)?

    private unowned let world: World
    private var lastRequests: [Key: Request] = [:]
    /// The first request of each row.
    private var batches: [StoredRow: (id: DeliveryID, request: Request)] = [:]
    /// By receiver, like the next.
    private var latest: [Int: Request] = [:]
    private var moves: [Int: (from: SimulatedNode, to: SimulatedNode, at: Int64)] = [:]
    /// The receivers that have had requests of two cores at once.
    private var divided: Set<Int> = []

    init(in world: World) { self.world = world }

    /// - Parameter answeredAt: when the node gets the response.
    func noteRequest(_ frames: [RowFrame], id: DeliveryID, from node: SimulatedNode, answeredAt: Int64) {
        let request = Request(node: node, period: world.now...answeredAt)
        for frame in frames where frame.place.isShared {
            guard let row = Row.parse(frame)?.row else { continue }
            noteCoverage(of: request, with: row)
            checkSender(of: row, request)
            checkBatch(of: row, StoredRow(id: frame.id, position: frame.place.position), id: id, request)
            checkPause(of: row, request)
        }
    }

    private func overlaps(_ earlier: Request, _ request: Request) -> Bool {
        earlier.node !== request.node && earlier.period.upperBound > world.now
            && !world.faults.wasActive(Self.clusterFaults, during: world.now - Self.faultMemory...world.now)
    }

    private func checkSender(of row: Row, _ request: Request) {
        guard let earlier = lastRequests.updateValue(request, forKey: Key(row)), overlaps(earlier, request) else {
            return
        }
        world.report(
            .keyTwoSenders, "\(request.node.name) sends \(row), while \(earlier.node.name) has a request for its key")
    }

    private func checkBatch(of row: Row, _ stored: StoredRow, id: DeliveryID, _ request: Request) {
        guard let first = batches[stored] else { return batches[stored] = (id, request) }
        guard first.id != id, !mayRegroup(row, after: first.request, on: request.node) else { return }
        world.report(
            .batchRegrouped,
            "\(request.node.name) sends \(row) with other rows than \(first.request.node.name) did at \(first.request.period.lowerBound) ms"
        )
    }

    /// A refused batch is halved, an edit may change the batches, and a disk may have lost the list of a batch's rows.
    private func mayRegroup(_ row: Row, after first: Request, on node: SimulatedNode) -> Bool {
        let versions = world.rows.books(since: row).map { $0.webhook(for: row.receiver)?.version }
        return world.rows.deadLetters.wasDead(row) || Set(versions).count > 1 || node.disk.hasDamage
            || world.rows.mayHaveLostData(first.node, since: first.period.lowerBound)
    }

    private func checkPause(of row: Row, _ request: Request) {
        guard let pause, pause.receiver == row.receiver, world.rows.sentAt(row) > pause.since else { return }
        world.report(.pauseIgnored, "\(request.node.name) sends \(row), whose action is paused since \(pause.since) ms")
    }

    private func noteCoverage(of request: Request, with row: Row) {
        let receiver = row.receiver
        if let other = latest.updateValue(request, forKey: receiver), overlaps(other, request) {
            divided.insert(receiver)
            world.reached.insert(.dividedQueue)
        }
        guard divided.contains(receiver), let earlier = lastRequests[Key(row)] else { return }
        guard earlier.node === request.node else { return moves[receiver] = (earlier.node, request.node, world.now) }
        // A third core has kept this key while another key moved.
        if let move = moves[receiver], move.at > earlier.period.lowerBound, request.node !== move.from,
            request.node !== move.to
        {
            world.reached.insert(.movedPartition)
        }
    }
}
