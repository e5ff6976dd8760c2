import Buffers
import NIOCore

/// Connections that this node opens.
extension MeshCore {
    /// Opens one.
    func open(
        _ address: MeshAddress, _ hello: MeshHello, expected: NodeName?,
        _ done: @escaping (Result<MeshConnection, DialFailure>) -> Void
    ) {
        sockets.connect(
            to: address, timeout: .milliseconds(Int64(options.failureMilliseconds * 2 / 3)),
            delegate: MeshConnection(core: self, dialing: .init(hello: hello, expected: expected, done: done)))
    }

    /// Where the node says that it is, and where else it may be: somebody else may answer there.
    private func candidates(_ name: NodeName) -> (known: [MeshAddress], guessed: [MeshAddress]) {
        var all: [MeshAddress] = []
        func add(_ addresses: [MeshAddress?]) {
            for case let address? in addresses where !all.contains(address) { all.append(address) }
        }
        add([
            peers[name]?.acquaintance, members[name]?.address,
            peers[name]?.lastHello.flatMap { MeshAddress($0.address) },
        ])
        let count = all.count
        add(resolver?(name) ?? [])
        return (Array(all[..<count]), Array(all[count...]))
    }

    /// Every other turn goes to the known ones, however many guesses there are.
    private static func next(_ known: [MeshAddress], _ guessed: [MeshAddress], turn: Int) -> MeshAddress? {
        if known.isEmpty || guessed.isEmpty {
            let all = known + guessed
            return all.isEmpty ? nil : all[turn % all.count]
        }
        return turn.isMultiple(of: 2) ? known[turn / 2 % known.count] : guessed[turn / 2 % guessed.count]
    }

    // MARK: Links

    /// The node with the smaller name dials at once; the other one only when nothing has come.
    func dialSoon(_ peer: PeerState) {
        let patience = options.name < peer.name ? 0 : options.keepAliveMilliseconds * 3 / 5
        dial(peer, afterMilliseconds: patience)
    }

    func dial(_ peer: PeerState, afterMilliseconds delay: Int) {
        peer.dialTask?.cancel()
        peer.dialTask = loop.scheduleTask(in: .milliseconds(Int64(delay))) { [weak self, name = peer.name] in
            guard let self, let peer = peers[name] else { return }
            dial(peer)
        }
    }

    private func dial(_ peer: PeerState) {
        guard hasStarted, !isStopped, peer.isWanted, peer.link == nil, !peer.isDialing, !isBlocked(peer.name) else {
            return
        }
        let (known, guessed) = candidates(peer.name)
        guard let address = Self.next(known, guessed, turn: peer.candidate) else {
            note(peer, "no address is known")
            return dial(peer, afterMilliseconds: retry(peer))
        }
        peer.candidate += 1
        peer.isDialing = true
        open(address, hello(intent: .link), expected: peer.name) { [weak self, weak peer] result in
            guard let self, let peer else { return }
            peer.isDialing = false
            switch result {
            case .success(let connection):
                if let hello = connection.hello { adopt(connection, hello, peer) }
            case .failure(let failure):
                if guessed.contains(address) {
                    dial(peer, afterMilliseconds: retry(peer))
                } else {
                    failed(peer, failure)
                }
            }
        }
    }

    private func failed(_ peer: PeerState, _ failure: DialFailure) {
        if failure.refusal != .duplicate { note(peer, failure.text) }
        if failure.refusal == .cookie { tell(.refusedBy(peer.name, .cookie)) }
        peer.refusedConnections = failure.isConnectionRefused ? peer.refusedConnections + 1 : 0
        // Nobody listens where a node has just closed its connection: its process is gone.
        let hasEnded = peer.refusedConnections >= 2
        let isGone = hasEnded || failure.refusal?.endsMembership == true
        if isGone { activity.setSilent(false, peer.name) }
        if peer.isUp, peer.link == nil, isGone { takeDown(peer, failure.text, loss: hasEnded ? .gone : .refused) }
        dial(peer, afterMilliseconds: retry(peer))
    }

    /// Milliseconds until the next attempt: 50 doubled each time up to a second, more or less a quarter.
    private func retry(_ peer: PeerState) -> Int {
        peer.failures = min(peer.failures + 1, 5)
        let delay = min(1_000, 25 << peer.failures)
        return delay * (75 + random(below: 51)) / 100
    }

    func note(_ peer: PeerState, _ failure: String) {
        let now = loop.now
        // Reasons that take turns fill no log.
        if peer.lastFailure != failure, peer.lastLogged.map({ now - $0 > .seconds(5) }) ?? true {
            peer.lastLogged = now
            logger.info(
                "Cannot connect to a node.", metadata: ["peer.name": "\(peer.name)", "reason": "\(failure)"])
        }
        peer.lastFailure = failure
    }

    // MARK: Guests and streams

    /// Reaches whoever answers at that address.
    func connect(
        _ address: MeshAddress, timeoutMilliseconds: Int,
        _ completion: @escaping @Sendable (Result<MeshPeer, MeshError>) -> Void
    ) {
        var waiting: ((Result<MeshPeer, MeshError>) -> Void)? = completion
        let finish = { (result: Result<MeshPeer, MeshError>) in
            let completion = waiting
            waiting = nil
            completion?(result)
        }
        let bound = NIOLoopBound(finish, eventLoop: loop)
        let timeout = loop.scheduleTask(in: .milliseconds(Int64(timeoutMilliseconds))) {
            bound.value(.failure(.timedOut))
        }
        open(address, hello(intent: .guest), expected: nil) { [weak self] result in
            timeout.cancel()
            guard let self else { return }
            switch result {
            case .success(let connection):
                guard let hello = connection.hello else { return finish(.failure(.notConnected)) }
                // One with calls under way ends by itself when it is not used any more.
                if let old = guests[hello.name], old.calls.isEmpty {
                    old.connection.close("replaced by another connection")
                }
                guests[hello.name] = receive(guest: connection, hello)
                acquaint(hello, address)
                finish(.success(peers[hello.name]?.peer ?? hello.peer(slot: -1)))
            case .failure(let failure):
                let unanswered: MeshError = failure.isTimeout ? .timedOut : .notConnected
                finish(.failure(failure.refusal.map { .refused($0.explanation) } ?? unanswered))
            }
        }
    }

    /// A node that has been let in, and has not got the list of members yet, keeps links to those it asked. A member that is missed has moved
    /// there.
    private func acquaint(_ hello: MeshHello, _ address: MeshAddress) {
        guard options.clusterID != 0, hello.clusterID == options.clusterID,
            members.isEmpty || members[hello.name] != nil && peers[hello.name]?.link == nil,
            let peer = peer(named: hello.name)
        else { return }
        peer.acquaintance = address
        peer.candidate = 0
        retired.removeAll { $0 == hello.name }
        if peer.link == nil { dial(peer, afterMilliseconds: 0) }
    }

    /// - Parameters:
    ///   - id: that the member must have; 0 for any.
    ///   - turn: selects among the member's addresses; 0 is the most likely one.
    ///   - connected: sets the connection's user, or closes it.
    func openStream(
        to name: NodeName, id: UInt64, group: MeshStreamGroup, turn: Int,
        _ connected: @escaping (MeshConnection?) -> Void
    ) {
        let (known, guessed) = candidates(name)
        guard !isStopped, let address = Self.next(known, guessed, turn: turn), !isBlocked(name) else {
            return connected(nil)
        }
        let own = hello(intent: .stream, group: group.rawValue)
        open(address, own, expected: name) { [weak self] result in
            guard let self, case .success(let connection) = result, connection.isOpen else { return connected(nil) }
            guard id == 0 || connection.hello?.nodeID == id, own.nodeID == options.nodeID else {
                connection.close(MeshRefusal.otherID.explanation)
                return connected(nil)
            }
            register(stream: connection)
            connected(connection)
        }
    }
}
