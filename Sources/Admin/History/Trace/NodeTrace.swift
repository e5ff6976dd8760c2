import Broker
import Buffers
import Control
import Dispatcher
import RowQueue
import Sinks

/// What one node has of a message at present: in its sessions, its stores, its sinks' queues and its dead letters. Blocks.
enum NodeTrace {
    private typealias Step = MessageTrace.Step

    private static let maxRows = TraceSearch.maxRows

    static func make(_ probe: TraceOperations.Probe, _ plane: ControlPlane) throws -> MessageTrace {
        var trace = MessageTrace(id: probe.id)
        let node = plane.node
        var presence = MessagePresence(
            node: plane.nodeName, startedAt: node.runtime.read().wall - node.uptimeMilliseconds)
        trace.queues = queues(plane)
        trace.steps =
            (probe.isRecorded == true ? [] : ReevaluatedSteps.attempts(of: probe.id, plane))
            + (try deadLetters(probe.id, plane))
        presence.delayed = node.delayedMessage(id: probe.id).map(MessagePresence.Delayed.init)
        if let topic = probe.topic {
            let (holders, isComplete) = try QueuedMessageSearch(node).holders(ofMessage: probe.id, topic: topic)
            trace.steps += holders.prefix(maxRows).map {
                Step(
                    stage: .subscriber, node: plane.nodeName, subject: $0.clientID,
                    outcome: $0.isInflight ? "in flight" : "queued",
                    detail: $0.isConnected ? "" : "the client is offline")
            }
            if !isComplete { trace.notes.append("Long queues on \(plane.nodeName) were searched only in part.") }
            presence.retained = node.retainedMessages(matching: topic).first { $0.topic == topic }?.id
            if let publishedAt = probe.publishedAt, isComplete, holders.count <= maxRows {
                presence.sessions = try TopicSubscribers(node).sessions(
                    of: topic, createdBy: publishedAt, limit: maxRows
                )
                .map(MessagePresence.Session.init)
            }
        }
        trace.presence = presence
        return trace
    }

    private static func queues(_ plane: ControlPlane) -> [MessageTrace.QueueState] {
        let now = plane.node.runtime.read().wall
        let running = plane.rules.active.sinkStatuses.filter {
            $0.type != ArchiveSink.typeName && $0.counters.queuing + $0.counters.inflight > 0
        }.map { sink in
            MessageTrace.QueueState(
                action: sink.id,
                rules: sink.rules.filter { $0.counters.queuing + $0.counters.inflight > 0 }.map(\.ruleID),
                oldest: sink.oldestAge.map { now - Int64($0 / .milliseconds(1)) },
                reason: sink.isPaused ? "the action is paused" : sink.state.reason)
        }
        return running
            + plane.rules.active.runtime.queues.idleRows.filter { $0.value > 0 }.keys.map {
                MessageTrace.QueueState(action: $0, reason: "the action is disabled or cannot run")
            }
    }

    private static func deadLetters(_ id: String, _ plane: ControlPlane) throws -> [Step] {
        var steps: [Step] = []
        var filter = DeadLetterFilter()
        filter.id = id
        try plane.rules.active.runtime.queues.deadLetters.forEachPage(matching: filter) { page in
            steps += page.map {
                Step(
                    stage: .sink, time: $0.time, node: plane.nodeName, subject: $0.sink,
                    outcome: TraceResult.deadLetter.rawValue,
                    detail: "\($0.cause), number \($0.number)", rule: $0.ruleID, delivery: $0.deliveryID)
            }
            return steps.count < maxRows
        }
        return steps
    }
}
