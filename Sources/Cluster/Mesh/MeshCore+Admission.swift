import NIOCore

/// Who may come in.
enum MeshVerdict {
    case accept
    case refuse(MeshRefusal)
    /// As if nothing had come.
    case silence
}

extension MeshCore {
    /// Of a node that has proven the cookie. Asked on both sides of a connection.
    func judge(_ hello: MeshHello, isDialer: Bool) -> MeshVerdict {
        if isStopped || isBlocked(hello.name) { return .silence }
        if isTooOld(hello) { return .refuse(.version) }
        if let refusal = identityProblem(hello) { return .refuse(refusal) }
        if hello.intent == .guest {
            return isDialer || guestLinks.count < Self.mostGuests ? .accept : .refuse(.busy)
        }
        if let refusal = admission.refusal(of: hello.name, hello.standing) { return .refuse(refusal) }
        guard hello.intent == .link else {
            if isDialer { return .accept }
            if let peer = peers[hello.name], hasTwin(peer, hello) { return .refuse(.copied) }
            if streams.count >= Self.mostStreams { return .refuse(.busy) }
            return acceptor(of: hello) == nil ? .refuse(.notServed) : .accept
        }
        guard let peer = peer(named: hello.name) else { return .refuse(.full) }
        return linkProblem(peer, hello, isDialer: isDialer).map { .refuse($0) } ?? .accept
    }

    /// A node of version 0.5 is refused too while another member holds the cluster at a lower level, because it would pass
    /// this node's commands on to that member. A member that is linked has been upgraded, whatever the member list says.
    private func isTooOld(_ hello: MeshHello) -> Bool {
        let oldest = ClusterFeatures.oldestSupported
        guard hello.featureLevel >= oldest else { return true }
        return hello.maxFeatureLevel <= oldest
            && members.values.contains {
                $0.featureLevel < oldest && $0.name != hello.name && peers[$0.name]?.isUp != true
            }
    }

    private func identityProblem(_ hello: MeshHello) -> MeshRefusal? {
        // One that was removed may still ask to be let in anew.
        if hello.intent != .guest, removed.contains(hello.nodeID) { return .removed }
        if hello.nodeID == options.nodeID { return .copied }
        if hello.name == options.name { return .sameName }
        let twin = peers.values.first { $0.isUp && $0.peer?.nodeID == hello.nodeID && $0.name != hello.name }
        return twin == nil ? nil : .copied
    }

    private func linkProblem(_ peer: PeerState, _ hello: MeshHello, isDialer: Bool) -> MeshRefusal? {
        if !isDialer, peer.lastAttempt.incarnation == hello.incarnation, hello.attempt < peer.lastAttempt.number {
            return .duplicate
        }
        guard let link = livingLink(peer) else { return nil }
        if hasTwin(peer, hello) { return .copied }
        let smaller = min(options.name, peer.name)
        let dialer = isDialer ? options.name : peer.name
        let before = link.connection.isDialer ? options.name : peer.name
        return dialer != smaller && before == smaller ? .duplicate : nil
    }

    /// One over which something has come lately.
    private func livingLink(_ peer: PeerState) -> MeshLink? {
        let patience = TimeAmount.milliseconds(Int64(options.keepAliveMilliseconds * 5 / 2))
        guard let link = peer.link, link.connection.isOpen, loop.now - peer.lastHeard < patience else {
            return nil
        }
        return link
    }

    /// Whether another process of that name and id is alive.
    private func hasTwin(_ peer: PeerState, _ hello: MeshHello) -> Bool {
        livingLink(peer).map { $0.hello.incarnation != hello.incarnation } ?? false
    }

    /// What a connection that is no link may ask for.
    func mayGuest(_ hello: MeshHello, call method: MeshMethod) -> Bool {
        method == .join || method == .ping
            || members[hello.name] != nil && hello.nodeID != 0
                && admission.refusal(of: hello.name, hello.standing) == nil
    }

    /// Of an incoming connection that both sides have agreed to.
    func accepted(_ connection: MeshConnection, _ hello: MeshHello) {
        switch hello.intent {
        case .link:
            guard let peer = peer(named: hello.name) else { return }
            peer.lastAttempt = (hello.incarnation, hello.attempt)
            adopt(connection, hello, peer)
        case .guest: receive(guest: connection, hello)
        case .stream:
            guard let accept = acceptor(of: hello) else { return }
            register(stream: connection)
            accept(connection, hello)
        }
    }

    @discardableResult
    func receive(guest connection: MeshConnection, _ hello: MeshHello) -> MeshLink {
        let link = MeshLink(core: self, connection: connection, hello: hello, peer: nil)
        connection.user = link
        guestLinks.append(link)
        return link
    }

    private func acceptor(of hello: MeshHello) -> ((MeshConnection, MeshHello) -> Void)? {
        MeshStreamGroup(rawValue: hello.group).flatMap { streamAcceptors[$0] }
    }

    func register(stream connection: MeshConnection) {
        streams.append(connection)
        counters.streamsOpened += 1
    }

    // MARK: Fault injection

    func isBlocked(_ name: NodeName) -> Bool { blocked[name] != nil }

    /// A connection that has come so far as to say whose it is.
    /// - Returns: whether it ends, or hangs, here.
    func turnsAway(_ connection: MeshConnection, _ name: NodeName) -> Bool {
        switch blocked[name] {
        case nil: return false
        case .cut: connection.close("it is blocked")
        case .silent:
            connection.unanswered = name
            unanswered.append(connection)
        }
        return true
    }

    func setBlocked(_ names: [NodeName: MeshBlock]) {
        let freed = Set(blocked.keys).subtracting(names.keys)
        blocked = names
        for (name, mode) in names { for connection in connections(of: name) { apply(mode, connection) } }
        for connection in unanswered where connection.unanswered.map({ names[$0] == nil }) ?? true {
            connection.close("it was blocked")
        }
        for name in freed {
            // Bytes are missing in them.
            for connection in connections(of: name) where connection.isMuted { connection.close("it was blocked") }
            if let peer = peers[name] { dialSoon(peer) }
        }
    }

    private func apply(_ mode: MeshBlock, _ connection: MeshConnection) {
        switch mode {
        case .cut: connection.close("it is blocked")
        case .silent: connection.isMuted = true
        }
    }

    func connections(of name: NodeName) -> [MeshConnection] {
        (peers[name]?.link.map { [$0.connection] } ?? [])
            + guestLinks.filter { $0.hello.name == name }.map(\.connection)
            + streams.filter { $0.hello?.name == name }
    }
}
