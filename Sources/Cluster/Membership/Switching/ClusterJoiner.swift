import Mesh

/// The steps of a join that an operator or discovery asks for: check both sides, then enter. Thread-safe; blocks.
struct ClusterJoiner: Sendable {
    let context: ClusterContext
    let phase: MembershipPhase
    let members: MemberDirectory
    let exclusions: ExclusionHandler
    let server: MembershipServer
    let client: MembershipClient
    let joinGuard: JoinGuard
    let entry: ClusterEntry

    func join(_ target: String, discards: Bool, isDiscovered: Bool) throws(MetaFailure) -> [String] {
        let options = context.options
        guard let address = ClusterAddress(target) else {
            throw .refused(reason: "\"\(target)\" is not a node", next: "sluice ctl cluster join name@host[:port]")
        }
        if address.name == options.name || address.text == options.address { throw MetaFailure.isSelf }
        if let member = relink(at: address) {
            return [
                "\(member) is already in the same cluster as \(options.name); the link between them is restored"
            ]
        }
        if try isRepeated(via: address) { return ["\(options.name) is already a member of that cluster"] }
        guard phase.beginJoining() else { throw .isBusy(options.name) }
        defer { phase.endSwitching() }
        // A node that is being admitted here would be left behind.
        server.drain()
        try joinGuard.check(joining: nil, discards: discards)
        let contact = try reach(address)
        let offer = try client.askForOffer(via: contact.name).cluster
        // The node may have named a leader that has come back with an empty disk, as a cluster of its own.
        guard contact.clusterID == 0 || offer.id == contact.clusterID else {
            throw .refused(
                reason: "the leader that \(contact.name) knows is no longer in its cluster",
                next: "repeat the command in a few seconds")
        }
        guard offer.members.allSatisfy({ $0.featureLevel >= ClusterFeatures.oldestSupported }) else { throw .isTooOld }
        // Seconds may have passed since discovery asked that node.
        guard !isDiscovered || offer.standing == .open else {
            throw .refused(
                reason: "the node at \(address.text) is no longer in a cluster", next: "discovery tries the other nodes"
            )
        }
        guard offer.name == options.clusterName else {
            throw .refused(
                reason: "that cluster is \"\(offer.name)\", but this node's cluster.name is \"\(options.clusterName)\"",
                next: "set cluster.name to \"\(offer.name)\" and restart the node")
        }
        try joinGuard.check(joining: offer, discards: discards)
        let notes = try entry.move(to: offer, via: address.text)
        // So that a status that follows shows them.
        context.calls.wait(milliseconds: Int(context.options.timeouts.silence)) {
            members.others.subtracting(offer.missing).isSubset(of: members.alive.keys)
        }
        return notes
    }

    /// Whether the node is in the cluster at that address. Waits for an earlier join that has not finished.
    private func isRepeated(via address: ClusterAddress) throws(MetaFailure) -> Bool {
        let identity = phase.identity
        guard !identity.joining.isEmpty || !members.others.isEmpty, phase.exclusion != .removed,
            case .success(let peer) = context.calls.connect(address.text), peer.clusterID == identity.clusterID
        else { return false }
        guard !identity.joining.isEmpty else {
            return phase.current.isIdle && phase.exclusion == nil && members.alive[peer.name.text] == peer.nodeID
        }
        entry.addSeed(address.text)
        context.calls.wait(milliseconds: context.options.joinTimeoutMilliseconds) {
            let current = phase.current
            return current.identity.joining.isEmpty && current.isIdle || context.calls.isStopping
        }
        guard phase.identity.joining.isEmpty else {
            throw .outcomeUnknown(
                reason: entry.lastFailure?.reason ?? "the join is not complete yet",
                next: "the node keeps trying; sluice ctl cluster leave abandons the join")
        }
        return phase.identity.clusterID == peer.clusterID
    }

    /// A member may have another address, or may say that this node is excluded. Neither is noticed during a join.
    /// - Returns: the member at that address, if it was not linked and is linked again.
    private func relink(at address: ClusterAddress) -> NodeName? {
        let missing = members.others.subtracting(members.alive.keys)
        guard !missing.isEmpty, phase.exclusion == nil, case .success(let peer) = context.calls.connect(address.text),
            missing.contains(peer.name.text)
        else { return nil }
        context.calls.wait(milliseconds: Int(context.options.timeouts.silence)) {
            members.alive[peer.name.text] != nil || phase.exclusion != nil
                || exclusions.refusalByMember?.node == peer.name
        }
        return members.alive[peer.name.text] == nil ? nil : peer.name
    }

    private func reach(_ address: ClusterAddress) throws(MetaFailure) -> MeshPeer {
        func head(_ name: String) -> Substring { name.prefix { $0 != "@" } }
        switch context.calls.connect(address.text, timeoutMilliseconds: Int(context.options.timeouts.answer)) {
        case .success(let peer):
            guard let name = address.name, head(name) != head(peer.name.text) else { return peer }
            throw .refused(
                reason: "\(peer.name) responds at \(address.text), not \(name)",
                next: "sluice ctl cluster join \(peer.name)")
        case .failure(.refused(let reason)):
            throw .refused(
                reason: reason, next: MeshRefusal(explanation: reason)?.remedy ?? "check the other node's log")
        case .failure(.timedOut): throw .isSlow(address.text)
        case .failure:
            throw .refused(
                reason: "no node responds at \(address.text)",
                next: "check that the node is running, that this is its cluster.listen, and that no firewall blocks it")
        }
    }
}
