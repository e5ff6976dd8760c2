import Consensus
import Mesh
import Synchronization

/// On a core, sends replicants the commands or the snapshot that they lack. Thread-safe.
final class FollowerServer: Sendable {
    /// A snapshot that replicants are fetching part by part.
    private struct SnapshotCache {
        var clusterID: UInt64
        var epoch: UInt64
        /// Of the last command in it.
        var sequence: UInt64
        var bytes: [UInt8]
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let snapshots = Mutex<SnapshotCache?>(nil)

    private var machine: MetaStateMachine { context.machine }

    init(_ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine) {
        self.context = context
        self.phase = phase
        self.engine = engine
    }

    func start() {
        context.mesh.handle(.follow) { [weak self] _, body, reply in
            guard let self else { return reply(.failure(.refused("stopping"))) }
            serve(body, reply)
        }
    }

    /// Answers a replicant: at once when there is something, else as soon as there is, or after some seconds with nothing.
    private func serve(_ body: [UInt8], _ reply: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void) {
        let request: FollowRequest
        do throws(MetaFormatError) { request = try FollowRequest(decoding: body) } catch {
            return reply(.failure(.refused(error.description)))
        }
        let state = machine.state
        guard engine.consensus != nil, request.clusterID == state.clusterID, request.epoch <= state.epoch
        else { return reply(.failure(.refused("it belongs to another cluster"))) }
        // Behind a recovery other commands may have the same numbers.
        guard phase.identity.epoch <= state.epoch else { return reply(.failure(.refused("it is being recovered"))) }
        // After an election, or when it is cut off, a core may know less than who asks. What only a recovery has kept is newer, by its epoch.
        let status = engine.status
        let isCertain = status?.state == .leader && status?.isCurrent == true
        guard isCertain || request.epoch < state.epoch || request.sequence <= state.sequence else {
            return reply(.failure(.refused("it has not received the latest changes yet")))
        }
        context.background.async { [self] in
            if request.snapshot != 0, let part = part(of: request.snapshot, from: Int(request.offset)) {
                return reply(.success(part.encoded))
            }
            let isOld = request.epoch < state.epoch
            switch isOld ? .snapshot : machine.tail(after: request.sequence, maximumBytes: FollowReply.partBytes) {
            case .snapshot:
                guard let part = part(of: snapshot(for: state), from: 0) else {
                    return reply(.failure(.refused("try again")))
                }
                reply(.success(part.encoded))
            case .entries(let entries) where !entries.isEmpty: reply(.success(FollowReply.entries(entries).encoded))
            case .entries:
                machine.whenApplied(request.sequence + 1, timeoutMilliseconds: 3000) { [self] _ in
                    answer(after: request.sequence, reply)
                }
            }
        }
    }

    private func answer(
        after sequence: UInt64, _ reply: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void
    ) {
        guard case .entries(let entries) = machine.tail(after: sequence, maximumBytes: FollowReply.partBytes) else {
            return reply(.success(FollowReply.entries([]).encoded))
        }
        // A core that is cut off has nothing new to tell, while others may.
        guard !entries.isEmpty || engine.status?.leader != nil else {
            return reply(.failure(.refused("it has no leader")))
        }
        guard !entries.isEmpty || context.fitness.current[context.name]?.facts.meta.stuckMilliseconds ?? 0 == 0 else {
            return reply(.failure(.refused("it is behind the other cores")))
        }
        reply(.success(FollowReply.entries(entries).encoded))
    }

    /// Has a snapshot ready: the one that others are fetching, as long as what came after it can be told.
    /// - Returns: the number of the last command in it.
    private func snapshot(for state: MetaState) -> UInt64 {
        snapshots.withLock { cache in
            if let cache, cache.clusterID == state.clusterID, cache.epoch == state.epoch,
                case .entries = machine.tail(after: cache.sequence, maximumBytes: 0)
            {
                return cache.sequence
            }
            let (sequence, bytes) = machine.numberedSnapshot()
            cache = SnapshotCache(
                clusterID: state.clusterID, epoch: state.epoch, sequence: sequence, bytes: bytes)
            return sequence
        }
    }

    private func part(of sequence: UInt64, from offset: Int) -> FollowReply? {
        snapshots.withLock { cache in
            guard let cache, cache.sequence == sequence, offset < cache.bytes.count else { return nil }
            let end = min(offset + FollowReply.partBytes, cache.bytes.count)
            return .snapshot(
                sequence: sequence, total: UInt32(cache.bytes.count), offset: UInt32(offset),
                bytes: Array(cache.bytes[offset..<end]))
        }
    }
}
