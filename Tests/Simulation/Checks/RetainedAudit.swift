/// A node that is ready has the retained messages, and in the end each has the acknowledged changes and deletions.
final class RetainedAudit {
    private static let sample = stride(from: 0, to: RetainedWriter.bulk.count, by: 9).map { RetainedWriter.bulk[$0] }

    let writer: RetainedWriter
    private unowned let world: World
    /// By node, the reader that checks it since it has become ready.
    private var readers: [String: RetainedReader] = [:]

    init(in world: World) {
        self.world = world
        writer = RetainedWriter(in: world)
    }

    /// Once the writer has set its bulk.
    func start() { world.every(50) { [unowned self] in for node in world.nodes { checkBulk(on: node) } } }

    private func checkBulk(on node: SimulatedNode) {
        guard node.isReady else { return readers.removeValue(forKey: node.name)?.end() ?? () }
        guard let reader = readers[node.name] else { return readers[node.name] = RetainedReader(Self.sample, on: node) }
        guard let values = reader.values, values.count < Self.sample.count else { return }
        world.report(
            .retainedMissing, "\(node.name) is ready, and has \(values.count) of \(Self.sample.count) retained messages"
        )
    }

    /// Once the writer is idle.
    func finish() throws(Violation) {
        let end = world.now + Workload.maxDrainTime
        for node in world.nodes where node.isMember {
            while let difference = try difference(on: node) {
                guard world.now < end else { return world.report(.retainedWrong, "\(node.name) has \(difference)") }
                try world.run(for: 1000)
            }
        }
    }

    private func difference(on node: SimulatedNode) throws(Violation) -> String? {
        let values = try RetainedReader.read(RetainedWriter.changing, on: node)
        return RetainedWriter.changing.lazy.map { ($0, values[$0] ?? "") }.first { !writer.allows($1, on: $0) }
            .map { "'\($1)' on \($0), which is not the acknowledged value" }
    }
}
