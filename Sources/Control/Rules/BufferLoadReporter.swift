import Dispatch
import Dispatcher
import RowQueue
import Synchronization

/// While a member runs version 0.2, the leader sends all replicated rows, and tells the other nodes in this way how full its
/// buffers are. `on_full: block` and archive replays slow down by it on the nodes that take the messages.
final class BufferLoadReporter: Sendable {
    private static let interval = DispatchTimeInterval.milliseconds(200)
    /// The leader may have died.
    private static let maxReportAge = Duration.seconds(3)

    private struct State {
        var isStopped = false
        var hasReported = false
        var receivedAt: ContinuousClock.Instant?
    }

    private let queue = DispatchQueue(label: "buffer-loads")
    private let state = Mutex(State())

    /// Only nodes call it, so it is not audited.
    static let operation = ControlOperation<[Report], Empty>.query("sinks.loads", .administer) { plane, _, reports in
        plane.bufferLoads.state.withLock { state in
            state.receivedAt = .now
            plane.rules.active.runtime.queues.setReleasedLoads(full: Set(reports.filter(\.load.isFull).map(\.sink)))
        }
        return Empty()
    }.with(peerTimeout: .milliseconds(500))

    struct Report: ControlMessage {
        let sink: String
        let load: Load
    }

    struct Load: ControlMessage {
        let bytes: Int
        let isFull: Bool
    }

    func start(_ plane: ControlPlane) {
        queue.asyncAfter(deadline: .now() + Self.interval) { [self, weak plane] in
            guard let plane, !state.withLock({ $0.isStopped }) else { return }
            report(plane)
            start(plane)
        }
    }

    func stop() { queue.sync { state.withLock { $0.isStopped = true } } }

    private func report(_ plane: ControlPlane) {
        let queues = plane.rules.active.runtime.queues
        let reports = queues.releasedLoads.map {
            Report(sink: $0.sinkID, load: Load(bytes: $0.health.bytes, isFull: $0.health.isFull))
        }
        let isDue = state.withLock { state in
            if let time = state.receivedAt, .now - time > Self.maxReportAge {
                state.receivedAt = nil
                queues.setReleasedLoads(full: [])
            }
            return exchange(&state.hasReported, with: !reports.isEmpty) || !reports.isEmpty
        }
        guard isDue else { return }
        // A node that misses a report gets the next one.
        _ = try? plane.gather(
            Self.operation, reports, as: .local("leader"), on: plane.members.filter { $0 != plane.nodeName })
    }
}
