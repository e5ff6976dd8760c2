import Buffers
import Dispatcher
import RowQueue

/// Takes a webhook's place, and gives its requests to the audit of its rule.
final class SimulatedSink: Sink {
    /// `@unchecked Sendable`: the simulation has one thread.
    private struct Host: @unchecked Sendable {
        unowned let node: SimulatedNode
    }

    private unowned let node: SimulatedNode
    private let receiver: Int
    private let version: Int
    private var answers: [(due: Int64, verdict: Verdict, completion: WriteCompletion)] = []

    static func adapter(on node: SimulatedNode) -> @Sendable (SinkDefinition) -> SinkDefinition {
        { [host = Host(node: node)] definition in
            var adapted = definition
            adapted.makeSink = { _ in SimulatedSink(definition.renderer, on: host.node) }
            return adapted
        }
    }

    private init(_ renderer: any RowRenderer, on node: SimulatedNode) {
        self.node = node
        let nothing = Bytes(start: nil, count: 0)
        guard case .request(let request) = renderer.preview(target: nothing, headers: nothing, body: nothing),
            let receiver = Int(request.url.drop { !$0.isNumber }.prefix(while: \.isNumber)),
            let version = request.headers.first(where: { $0.name == "x-version" }).flatMap({ Int($0.value) })
        else { preconditionFailure("The rule book names both.") }
        self.receiver = receiver
        self.version = version
    }

    var connectsOnOpen: Bool { false }

    func write(_ batch: SinkBatch, completion: WriteCompletion) {
        let world = node.world
        let frames = (0..<batch.count).map { batch[$0] }
        let latency: Int64 = world.draw(5...30)
        var verdict = Verdict.delivered
        if world.scriptedRows != nil, world.rows.isUnavailable,
            frames[0].body.starts(with: (world.failingRule ?? "").utf8)
        {
            verdict = .retryable(reason: "unavailable")
        } else if world.scriptedRows != nil {
            world.scriptedRows? += frames.map { ($0.id.text, String(decoding: $0.body, as: UTF8.self)) }
        } else if receiver == PresenceAudit.receiver, world.rows.cannotReachReceivers(node) {
            verdict = .retryable(reason: "unavailable")
        } else if receiver == PresenceAudit.receiver {
            for frame in frames where !world.outages.receive(frame) { world.presence.receive(frame) }
        } else if receiver == StateAudit.receiver {
            frames.forEach(world.state.receive)
        } else if receiver == QoS0RowAudit.receiver || receiver == QoS0RowAudit.witnessReceiver {
            for frame in frames { world.rows.qos0.receive(frame, at: receiver, from: node) }
        } else {
            let id = batch.id(of: Array(frames.indices))
            world.rows.senders.noteRequest(frames, id: id, from: node, answeredAt: world.now + latency)
            verdict = world.rows.receive(frames, at: receiver, version: version, from: node)
        }
        answers.append((batch.startedAt + latency * 1_000_000, verdict, completion))
    }

    func tick(now: Int64) -> Int64? {
        while let index = answers.firstIndex(where: { $0.due <= now }) {
            let answer = answers.remove(at: index)
            answer.completion(WriteOutcome(answer.verdict))
        }
        return answers.map(\.due).min()
    }

    func close() { answers = [] }
}
