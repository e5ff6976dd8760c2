import Buffers
import Consensus
import Mesh

/// A replicant leaves the member list when it stops, and joins again when it starts.
///
/// A removed id is never accepted again. So the node stores a new identity that is joining the cores, and keeps its copy of
/// the state. The next start treats that as an interrupted join.
struct ReplicantShutdown {
    private static let timeout: Int64 = 4000

    let context: ClusterContext
    let phase: MembershipPhase

    /// Blocks for at most four seconds. A replicant that the cores cannot remove stays a member under its id.
    func run() {
        let (own, logger) = (phase.identity, context.logger)
        let cores = context.store.state.members.values.filter { $0.role == .core }.map(\.address).sorted()
        // The node stays in the leaving phase, so that its removal is not stored as an exclusion.
        guard context.options.role == .replicant, own.joining.isEmpty, phase.exclusion == nil, !cores.isEmpty,
            let core = context.linkedCore, phase.beginLeaving()
        else { return }
        var next = own
        next.id = NodeIdentity.randomID(context.runtime)
        next.joining = cores
        do throws(ClusterStorageError) {
            // First, because the new identity can join whether or not the old one was removed.
            try context.storage.keep(next)
            switch requestRemoval(of: own.id, via: core) {
            case nil: logger.notice("The replicant left the member list; it joins again when it starts.")
            case .outcomeUnknown(let reason, _)?:
                logger.notice(
                    "The replicant's removal was not confirmed; it joins again when it starts.",
                    metadata: ["reason": "\(reason)"])
            case let failure?:
                try context.storage.keep(own)
                // As when the whole cluster stops.
                logger.notice("The replicant stays in the member list.", metadata: ["error": "\(failure)"])
            }
        } catch { logger.error("Cannot write the node's identity.", metadata: ["error": "\(error)"]) }
    }

    /// Unlike the ``MembershipClient``, it has one deadline and works while the node stops.
    /// - Returns: nil if the node was removed.
    private func requestRemoval(of id: UInt64, via core: NodeName) -> MetaFailure? {
        let request = MembershipRequest.leave(
            .init(name: context.name, id: id, isForced: false, mayBeAlive: true, time: context.time))
        let deadline = context.runtime.now + Self.timeout
        var target = core
        while case let left = Int(deadline - context.runtime.now), left > 0 {
            let reply: MembershipReply
            switch context.calls.call(target, .leave, request.encoded, timeoutMilliseconds: left, endsAtStop: false) {
            case .failure(let error): reply = MembershipReply(error, of: target)
            case .success(let body):
                do throws(MetaFormatError) { reply = try MembershipReply(decoding: body) } catch {
                    return .outcomeUnknown(reason: error.description, next: "")
                }
            }
            switch reply {
            case .accepted, .failed(.notFound): return nil
            case .failed(let failure): return failure
            case .leader(let name, _): target = NodeName(name)
            }
        }
        return .refused(reason: "the cores do not agree on a leader", next: "sluice ctl cluster status")
    }
}
