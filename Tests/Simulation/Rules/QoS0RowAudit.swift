import Broker
import RowQueue

/// A QoS 0 message that a node has evaluated gives its row, unless the process ends or a disk is full before the row is
/// committed. No acknowledgement shows either, so the rule has a second action, which sends from the node's memory.
final class QoS0RowAudit {
    static let receiver = 5
    static let witnessReceiver = 6
    static let topic = "quick/0"

    private struct Evaluation {
        let number: Int
        let node: SimulatedNode
        let process: EmbeddedBroker?
        let time: Int64
    }

    let stream = Stream(topic, qos: .atMostOnce)
    private unowned let world: World
    private var delivered: Set<Int> = []
    /// Their rows may not be committed yet.
    private var pending: [Evaluation] = []
    private var owed: [Evaluation] = []

    init(in world: World) {
        self.world = world
        world.every(1000) { [unowned self] in confirm() }
    }

    func receive(_ frame: RowFrame, at receiver: Int, from node: SimulatedNode) {
        guard let row = Row.parse(frame)?.row, row.topic == Self.topic else {
            return world.report(.rowMisdirected, "\(node.name) has sent another action's row to receiver \(receiver)")
        }
        guard receiver == Self.witnessReceiver else { return _ = delivered.insert(row.number) }
        pending.append(Evaluation(number: row.number, node: node, process: node.broker, time: world.now))
    }

    /// A process commits in order, so a later message that it has acknowledged confirms the row.
    private func confirm() {
        pending.removeAll { evaluation in
            guard !delivered.contains(evaluation.number), evaluation.node.broker === evaluation.process else {
                return true
            }
            guard world.readiness.hasStored(on: evaluation.node, after: evaluation.time) else { return false }
            if !world.faults.wasActive([.fullDisk], during: stream.messages[evaluation.number].sentAt...world.now) {
                owed.append(evaluation)
            }
            return true
        }
    }

    /// The node's disk is destroyed, and its own buffer may have these rows.
    func release(_ node: SimulatedNode) { owed.removeAll { $0.node === node } }

    /// Once the queues are empty.
    func finish() {
        guard
            let lost = owed.first(where: {
                !delivered.contains($0.number) && !world.rows.mayHaveLostData($0.node, since: $0.time)
            })
        else { return }
        world.report(
            .rowLost,
            "\(lost.node.name) evaluated QoS 0 message \(lost.number) at \(lost.time) ms, and its row is lost"
        )
    }
}
