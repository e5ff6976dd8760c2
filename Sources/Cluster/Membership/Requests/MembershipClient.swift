import Buffers
import Consensus
import Mesh

/// Sends this node's requests to the leader, by way of a node that it can reach. Thread-safe; every call blocks.
struct MembershipClient: Sendable {
    private static let maxRedirections = 8

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let server: MembershipServer

    init(_ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, server: MembershipServer) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.server = server
    }

    /// Asks what cluster that node is in, and whether this one could join it.
    func askForOffer(via node: NodeName) -> MembershipReply { askToJoin(as: ClusterIdentity(id: 0), via: node) }

    func askToJoin(as identity: ClusterIdentity, via node: NodeName) -> MembershipReply {
        let options = context.options
        let join = MembershipRequest.Join(
            name: options.name, id: identity.id, role: options.role, address: options.address, version: options.version,
            featureLevel: options.featureLevel, time: context.time, clusterID: identity.clusterID)
        return ask(.join(join), via: node)
    }

    func askToLeave() throws(MetaFailure) {
        try remove(
            .init(name: context.name, id: phase.identity.id, isForced: false, mayBeAlive: true, time: context.time))
    }

    func forceLeave(_ name: String, mayBeAlive: Bool) throws(MetaFailure) {
        guard name != context.name else { throw MetaFailure.isSelf }
        // With its id, so that a new node of that name stays.
        let id = context.store.state.members[name]?.id ?? 0
        try remove(.init(name: name, id: id, isForced: true, mayBeAlive: mayBeAlive, time: context.time))
    }

    /// Once an answer is lost the intent may be recorded, so the request is repeated until a leader tells its outcome.
    private func remove(_ leave: MembershipRequest.Leave) throws(MetaFailure) {
        let deadline = context.runtime.now + Int64(context.options.joinTimeoutMilliseconds)
        var unknown: MetaFailure?
        repeat {
            let leader = engine.status?.leader.map { NodeName($0) }
            do throws(MetaFailure) {
                return _ = try ask(.leave(leave), via: leader ?? context.linkedCore).cluster
            } catch {
                switch error {
                case .outcomeUnknown: unknown = error
                case .refused(let reason, let next) where unknown != nil:
                    unknown = .outcomeUnknown(reason: reason, next: next)
                default: throw error
                }
            }
            context.runtime.sleep(milliseconds: 200)
            // A removed node has no link over which to ask.
            if !leave.isForced, phase.current.isRemoved { return }
        } while context.runtime.now < deadline && !context.calls.isStopping
        if let unknown { throw unknown }
    }

    /// - Parameter first: nil for this node.
    private func ask(_ request: MembershipRequest, via first: NodeName?) -> MembershipReply {
        let hasOtherID = request.join.map { $0.id != phase.identity.id } ?? false
        let electionEnd = context.runtime.now + context.options.timeouts.longestElection
        var next = first
        var redirections = 0
        while true {
            let reply: MembershipReply
            switch send(request, to: next) {
            case .success(let answer): reply = answer
            // The leader has just died, and the others name it until they have elected another.
            case .failure(let error)
            where redirections > 0 && (error == .notConnected || request.join?.id == 0 && error == .linkLost)
                && context.runtime.now < electionEnd:
                context.runtime.sleep(milliseconds: 100)
                redirections = 0
                next = first
                continue
            case .failure(let error): reply = MembershipReply(error, of: next ?? NodeName(context.name))
            }
            guard case .leader(let name, let address) = reply else { return reply }
            // The same for this node, if it led before it was wiped.
            if hasOtherID, name == context.name, context.runtime.now < electionEnd {
                context.runtime.sleep(milliseconds: 50)
                continue
            }
            redirections += 1
            guard redirections < Self.maxRedirections else { return reply }
            // Any other failure to connect shows in the call that follows.
            if !context.mesh.peers.contains(where: { $0.name.text == name }), !address.isEmpty,
                case .failure(.refused(MeshRefusal.version.explanation)) = context.calls.connect(address)
            {
                return .failed(.isTooOld)
            }
            next = NodeName(name)
        }
    }

    private func send(_ request: MembershipRequest, to node: NodeName?) -> Result<MembershipReply, MeshError> {
        guard let node, node.text != context.name else { return .success(server.serve(request)) }
        let timeout = context.options.joinTimeoutMilliseconds
        return context.calls.call(node, request.method, request.encoded, timeoutMilliseconds: timeout).map { body in
            do throws(MetaFormatError) { return try MembershipReply(decoding: body) } catch {
                return .failed(
                    .refused(reason: "\(node) sent a response that this version cannot read: \(error)", next: ""))
            }
        }
    }
}

extension MetaFailure {
    /// The cluster that this node wants to join has a member below ``ClusterFeatures/oldestSupported``.
    static let isTooOld = refused(reason: MeshRefusal.version.explanation, next: MeshRefusal.version.remedy)
}
