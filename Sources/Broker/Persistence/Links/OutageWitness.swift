import Buffers
import Mesh

/// Finds out whether a node has ended with acknowledged messages that this node lacks. Thread-safe. [ADR-0068]
///
/// Each shard tells all linked nodes which nodes lag behind it. When its node goes down, they tell those nodes. Nodes are
/// named by their incarnations, and the receiver of a batch by 0.
final class OutageWitness: Sendable {
    /// Bounds both the reports that wait for their node and those that were received.
    private static let maxReports = 256

    private struct Report {
        let target: UInt64
        let origin: UInt64
        let isGone: Bool
    }

    private struct State {
        /// By the sender's slot and shard.
        var lagging: [Int: [UInt8: [UInt64]]] = [:]
        var unsent: [Report] = []
        /// By origin, the latest: when it arrived, and how long the node has to return.
        var received: [UInt64: (now: Int64, wall: Int64, timeout: Int64)] = [:]
        /// By slot, the last incarnation whose link was closed in order, after its last batches.
        var stopped: [Int: UInt64] = [:]
    }

    private let mesh: any MeshLinks
    private let time: any TimeSource
    private let timeouts: ClusterTimeouts
    private let state = Guarded(State())

    init(mesh: any MeshLinks, time: any TimeSource, timeouts: ClusterTimeouts) {
        self.mesh = mesh
        self.time = time
        self.timeouts = timeouts
    }

    func announce(lagging nodes: [UInt64], behind shard: Int) {
        for peer in mesh.peers {
            let batch = StateBatch.laggingNodes.signal
            batch.append(UInt8(truncatingIfNeeded: shard))
            batch.append(list: nodes) { batch.append(littleEndian: $0 == peer.incarnation ? 0 : $0) }
            _ = mesh.post(batch, to: peer.slot, lane: .state)
        }
    }

    /// - Returns: false if the batch is malformed.
    func receive(_ batch: Bytes, from slot: Int) -> Bool {
        var reader = StoredReader(batch)
        guard reader.byte() == StateBatch.laggingNodes.rawValue else {
            let report = Report(target: 0, origin: reader.integer(), isGone: reader.flag())
            if reader.isComplete { receive(report) }
            return reader.isComplete
        }
        let shard = reader.byte()
        let nodes = reader.list { $0.integer(UInt64.self) }
        guard reader.isComplete, nodes.count <= 64 else { return false }
        state.withLock { $0.lagging[slot, default: [:]][shard] = nodes }
        return true
    }

    private func receive(_ report: Report) {
        let reading = time.read()
        let timeout = report.isGone ? timeouts.answer : timeouts.outage
        state.withLock { state in
            guard state.received.count < Self.maxReports else { return }
            let earlier = state.received[report.origin]?.timeout ?? .max
            state.received[report.origin] = (reading.now, reading.wall, min(earlier, timeout))
        }
    }

    func nodeUp(_ peer: MeshPeer) {
        // It resends its messages, and announces again which nodes lag.
        state.withLock { $0.received[peer.incarnation] = nil }
        sendReports()
    }

    func nodeDown(_ peer: MeshPeer, loss: MeshLoss) {
        let targets = state.withLock { state -> [UInt64] in
            if loss == .orderly { state.stopped[peer.slot] = peer.incarnation }
            return Set((state.lagging.removeValue(forKey: peer.slot) ?? [:]).values.joined()).sorted()
        }
        let reports = targets.map { Report(target: $0, origin: peer.incarnation, isGone: loss != .silent) }
        if let own = reports.first(where: { $0.target == 0 }) { receive(own) }
        state.withLock { $0.unsent = Array(($0.unsent + reports.filter { $0.target != 0 }).suffix(Self.maxReports)) }
        sendReports()
    }

    /// On the mesh's thread, so that the peers stay up meanwhile.
    private func sendReports() {
        for peer in mesh.peers {
            let reports = state.withLock { state -> [Report] in
                defer { state.unsent.removeAll { $0.target == peer.incarnation } }
                return state.unsent.filter { $0.target == peer.incarnation }
            }
            for report in reports {
                let batch = StateBatch.laggedNodeDown.signal
                batch.append(littleEndian: report.origin)
                batch.append(flag: report.isGone)
                _ = mesh.post(batch, to: peer.slot, lane: .state)
            }
        }
    }

    /// Call it twice a second.
    /// - Returns: milliseconds since 1970 up to which messages are missing, if a reported node has not returned.
    func timerTick(now: Int64) -> Int64? {
        let up = mesh.peers.map(\.incarnation)
        return state.withLock { state in
            // A node that is still up after it would have been declared down has only lost its link to the witness.
            let due = state.received.filter { origin, report in
                now - report.now >= (up.contains(origin) ? timeouts.answer : report.timeout)
            }
            for origin in due.keys { state.received[origin] = nil }
            return due.filter { !up.contains($0.key) && !state.stopped.values.contains($0.key) }.map(\.value.wall).max()
        }
    }
}
