import Buffers
import Consensus
import Dispatch
import Synchronization

/// The side that is asked: requests of other nodes, carried out by the leader step by step.
extension ClusterNode {
    func attachHandlers() {
        for method in [MeshMethod.join, .leave] {
            mesh.handle(method) { [weak self] _, body, reply in
                guard let self else { return reply(.failure(.refused("stopping"))) }
                let request: MembershipRequest
                do throws(MetaFormatError) { request = try MembershipRequest(decoding: body) } catch {
                    return reply(.failure(.refused(error.description)))
                }
                operations.async { reply(.success(self.serve(request).encoded)) }
            }
        }
        mesh.handle(.status) { [weak self] _, _, reply in
            guard let self else { return reply(.failure(.refused("stopping"))) }
            reply(.success(nodeStatus.encoded))
        }
        mesh.handle(.follow) { [weak self] _, body, reply in
            guard let self else { return reply(.failure(.refused("stopping"))) }
            serveFollower(body) { reply($0) }
        }
    }

    /// What is alive as far as this node can see, by name.
    package var alive: [String: UInt64] {
        var alive = Dictionary(mesh.peers.map { ($0.name.text, $0.nodeID) }) { first, _ in first }
        alive[options.name] = identity.id
        return alive
    }

    /// Carries a request out, or says who can. On the queue of operations; blocks.
    func serve(_ request: MembershipRequest) -> MembershipReply {
        // Who joins may have become the leader by the very change that lets it in.
        let isOwn = if case .join(let join) = request { join.id == identity.id } else { false }
        guard isOwn || !current.withLock({ $0.isBusy }) else {
            return .failed(
                .refused(reason: "\(options.name) is joining or leaving itself", next: "try again in a minute"))
        }
        guard let consensus else { return elsewhere(nil) }
        if case .join(let join) = request, !isOwn, consensus.status.state == .leader, let failure = unreachable(join) {
            return .failed(failure)
        }
        var errand = MembershipErrand(
            request, now: MonotonicClock.milliseconds, timeoutMilliseconds: options.joinTimeoutMilliseconds)
        while true {
            switch next(&errand, consensus.status) {
            case .reply(let reply): return reply
            case .wait(let milliseconds): Self.pause(milliseconds: milliseconds)
            case .propose(let command):
                do throws(MetaFailure) { try store.change(command) } catch { return .failed(error) }
            case .change(let change):
                guard let failure = carryOut(change, consensus) else { continue }
                if let reply = errand.failed(failure) { return reply }
                Self.pause(milliseconds: MembershipErrand.pauseMilliseconds)
            }
        }
    }

    private func next(_ errand: inout MembershipErrand, _ status: ConsensusStatus) -> MembershipErrand.Action {
        let now = MonotonicClock.milliseconds
        guard status.state == .leader else {
            let isKnown = status.leader.map { $0 != options.name } ?? false
            return errand.next(elsewhere: elsewhere(status.leader), isKnown: isKnown, now: now)
        }
        return errand.next(
            MembershipView(
                state: store.state, members: status.members, leaderID: identity.id, alive: alive, missed: longestMissed),
            now: now)
    }

    /// The log goes from the leader to the other cores. One that it can't reach would be waited for by its engine, and by all who want to
    /// come or go meanwhile.
    private func unreachable(_ join: MembershipRequest.Join) -> MetaFailure? {
        guard join.role == .core else { return nil }
        if case .success(let peer) = connect(join.address), peer.name.text == join.name { return nil }
        return .refused(
            reason: "\(options.name) can't reach \(join.name) at \(join.address)",
            next: "look at cluster.listen and cluster.advertise of \(join.name), and at the firewall")
    }

    private func elsewhere(_ leader: String?) -> MembershipReply {
        MembershipPlan.elsewhere(
            store.state, name: options.name, role: options.role, isJoining: !identity.joining.isEmpty, leader: leader,
            core: mesh.peers.first { $0.role == .core }?.name.text)
    }

    /// - Returns: why it did not happen; nil when it did.
    private func carryOut(_ change: MembershipChange, _ consensus: any Consensus) -> MetaFailure? {
        let done = DispatchSemaphore(value: 0)
        let outcome = Mutex<Result<Void, ProposalError>>(.success(()))
        consensus.change(change) { result in
            outcome.withLock { $0 = result }
            done.signal()
        }
        done.wait()
        switch outcome.withLock({ $0 }) {
        case .success: return nil
        case .failure(.refused(let reason)): return .refused(reason: reason, next: "try again")
        case .failure(.notLeader): return .refused(reason: "the leader has changed", next: "try again")
        case .failure(.outcomeUnknown):
            return .outcomeUnknown(reason: "leadership was lost meanwhile", next: "try again")
        }
    }

    static func pause(milliseconds: Int) {
        _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .milliseconds(milliseconds))
    }

    /// Asks whoever leads, by way of whom this node can reach; this node itself first. Blocks.
    func ask(_ request: MembershipRequest, via first: NodeName?) -> MembershipReply {
        var next = first
        var last = MembershipReply.failed(.refused(reason: "no core can be reached", next: "start one"))
        let comesAnew = if case .join(let join) = request { join.id != identity.id } else { false }
        let onlyAsks = if case .join(let join) = request { join.id == 0 } else { false }
        let election = DispatchTime.now() + .milliseconds(Int(MembershipErrand.longestElection))
        var redirections = 0
        while redirections < 8 {
            let reply: MembershipReply
            if let node = next, node.text != options.name {
                switch call(node, request.method, request.encoded, timeoutMilliseconds: options.joinTimeoutMilliseconds)
                {
                case .success(let body):
                    do throws(MetaFormatError) { reply = try MembershipReply(decoding: body) } catch {
                        reply = .failed(.refused(reason: "\(node) answers in a way unknown here: \(error)", next: ""))
                    }
                // The one that led has just died, and leads to the others still, until they elect another one.
                case .failure(let error)
                where redirections > 0 && (error == .notConnected || onlyAsks && error == .linkLost)
                    && DispatchTime.now() < election:
                    Self.pause(milliseconds: 100)
                    redirections = 0
                    next = first
                    continue
                case .failure(let error): reply = MembershipReply(error, of: node)
                }
            } else {
                reply = operations.sync { serve(request) }
            }
            last = reply
            guard case .leader(let name, let address) = reply else { return reply }
            // A wiped node that led before is the leader to the others still, until they elect another one.
            if comesAnew, name == options.name, DispatchTime.now() < election {
                Self.pause(milliseconds: 50)
                continue
            }
            redirections += 1
            if !mesh.peers.contains(where: { $0.name.text == name }), !address.isEmpty { _ = connect(address) }
            next = NodeName(name)
        }
        return last
    }
}

extension MembershipRequest {
    var method: MeshMethod {
        switch self {
        case .join: .join
        case .leave: .leave
        }
    }
}
