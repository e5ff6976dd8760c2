package import Topics

/// Which exclusive filter is whose on this node, and what nodes say to each other so that it is nobody else's elsewhere. [ADR-0019]
///
/// A node knows its own clients' filters alone. When one of them wants another, all nodes that can be reached are asked: none may have it,
/// or want it since before. So nothing is left behind by a node or a client that goes. Nodes that could not be asked are told later;
/// of two clients that have one filter the one that had it first keeps it.
///
/// A value without clock or network: the owner guards it, and posts what it makes in the order of the calls.
package struct ExclusiveClaims {
    package enum Action: Equatable, Sendable {
        case send(ExclusiveMessage, to: Int)
        /// All have been heard: what is left of the claim is the client's; see ``allows(_:_:)``.
        case settled(UInt64)
        /// A client here has had a filter for less time than one of another node: its subscription is to end.
        case end(ExclusiveHold, holder: ByteString)
    }

    private struct Entry {
        var client: ByteString
        var time: UInt64
        /// The claim it was made by; 0 once there is a subscription.
        var claim: UInt64
        var subscription: ObjectIdentifier?
    }

    private struct Claim {
        let client: ByteString
        let time: UInt64
        let filters: [ByteString]
        /// A bit for each node that has not answered.
        var awaited: UInt64
        /// Monotonic milliseconds.
        let since: Int64
    }

    /// Filters of one message end about here.
    private static let batchBytes = 64 * 1024

    private var entries: [ByteString: Entry] = [:]
    private var claims: [UInt64: Claim] = [:]
    private var lastClaim: UInt64 = 0
    /// A bit for each node that can be reached and listens.
    private var up: UInt64 = 0
    /// What nodes that have come up are still to be told, by slot.
    private var untold: [Int: [ByteString]] = [:]
    /// Milliseconds for which a claim waits for a node's answer.
    private let timeout: Int64

    package init(_ timeouts: ClusterTimeouts = .standard) { timeout = timeouts.answer }

    // MARK: Clients of this node

    /// A client wants these filters.
    /// - Parameters:
    ///   - time: as a ``HybridClock`` reads.
    ///   - now: monotonic milliseconds.
    /// - Returns: the claim's number, for ``withdraw(_:_:)``, and whom to ask: if nobody, it is settled.
    package mutating func claim(
        _ filters: [ByteString], for client: ByteString, at time: UInt64, now: Int64
    ) -> (number: UInt64, actions: [Action]) {
        lastClaim += 1
        // A claim of a connection that the client has given up goes on as this one: others may have stood back for it.
        let older = filters.compactMap { entries[$0] }.filter { $0.client == client && $0.claim != 0 }
        let time = older.reduce(time) { min($0, $1.time) }
        var wanted: [ByteString] = []
        for filter in Set(filters) where entries[filter].map({ $0.client == client && $0.claim != 0 }) ?? true {
            entries[filter] = Entry(client: client, time: time, claim: lastClaim)
            wanted.append(filter)
        }
        guard up != 0, !wanted.isEmpty else { return (lastClaim, []) }
        claims[lastClaim] = Claim(client: client, time: time, filters: wanted, awaited: 0, since: now)
        return (lastClaim, ask(up, lastClaim))
    }

    /// Whether the client may subscribe: the filter is its own, by a claim that is settled.
    package func allows(_ filter: ByteString, _ client: ByteString) -> Bool {
        entries[filter].map { $0.client == client && !isPending($0) } ?? false
    }

    /// A subscription is in force. Its client has claimed it, or it has come with its session, from the disk or from another node: then the
    /// others are told.
    package mutating func add(
        _ filter: ByteString, _ subscription: ObjectIdentifier, of client: ByteString, at time: UInt64
    ) -> [Action] {
        if allows(filter, client) {
            entries[filter]?.claim = 0
            entries[filter]?.subscription = subscription
            return []
        }
        let hold = ExclusiveHold(filter: filter, client: client, time: time)
        if let entry = entries[filter], !isPending(entry) {
            // At the start both are from the disk, where an operator has let them have it; see ``remove(_:)``.
            return up == 0 ? [] : [.end(hold, holder: entry.client)]
        }
        entries[filter] = Entry(client: client, time: time, claim: 0, subscription: subscription)
        return send(.held([hold]), to: up)
    }

    /// A subscription has ended.
    package mutating func release(_ filter: ByteString, _ subscription: ObjectIdentifier) {
        if has(filter, subscription) { entries[filter] = nil }
    }

    /// Gives back what of a claim has not become a subscription.
    package mutating func withdraw(_ filters: [ByteString], _ claim: UInt64) {
        for filter in filters where entries[filter]?.claim == claim { entries[filter] = nil }
    }

    /// Lets others have a filter; who had it keeps its subscription.
    /// - Returns: false when nobody had it.
    package mutating func remove(_ filter: ByteString) -> Bool {
        guard let entry = entries[filter], !isPending(entry) else { return false }
        entries[filter] = nil
        return true
    }

    package func has(_ filter: ByteString, _ subscription: ObjectIdentifier) -> Bool {
        entries[filter]?.subscription == subscription
    }

    package var holds: [ExclusiveHold] {
        entries.filter { !isPending($0.value) }.map { hold($0.key, $0.value) }
    }

    private func isPending(_ entry: Entry) -> Bool { claims[entry.claim] != nil }

    private func hold(_ filter: ByteString, _ entry: Entry) -> ExclusiveHold {
        ExclusiveHold(filter: filter, client: entry.client, time: entry.time)
    }

    // MARK: Asking

    private func send(_ message: ExclusiveMessage, to nodes: UInt64) -> [Action] {
        (0..<64).filter { nodes & 1 << UInt64($0) != 0 }.map { .send(message, to: $0) }
    }

    /// What is left of a claim.
    private func wanted(_ claim: Claim, _ number: UInt64) -> [ByteString] {
        claim.filters.filter { entries[$0]?.claim == number }
    }

    private mutating func ask(_ nodes: UInt64, _ number: UInt64) -> [Action] {
        guard let claim = claims[number] else { return [] }
        claims[number]?.awaited |= nodes
        let filters = wanted(claim, number)
        return send(.claim(number, client: claim.client, time: claim.time, filters: filters), to: nodes)
    }

    /// Ends a claim when nobody is awaited any more, or nothing is left of it.
    private mutating func settle(_ number: UInt64) -> [Action] {
        guard let claim = claims[number], claim.awaited == 0 || wanted(claim, number).isEmpty else { return [] }
        claims[number] = nil
        return [.settled(number)]
    }

    /// Twice a second: nodes that do not answer are told, as those that could not be reached are.
    package mutating func tick(now: Int64) -> [Action] {
        var actions: [Action] = []
        for (number, claim) in claims where now - claim.since >= timeout {
            let holds = wanted(claim, number).map {
                ExclusiveHold(filter: $0, client: claim.client, time: claim.time)
            }
            claims[number]?.awaited = 0
            actions += settle(number) + send(.held(holds), to: claim.awaited)
        }
        return actions
    }

    // MARK: Other nodes

    /// There is a link to a node that may be just starting. It reads later what it is told, and answers nobody before ``nodeUp(_:)``.
    package mutating func nodeReached(_ slot: Int) {
        untold[slot] = entries.filter { !isPending($0.value) }.map(\.key)
    }

    /// A node listens: it is asked from now on, and told what clients here have got meanwhile.
    package mutating func nodeUp(_ slot: Int) -> [Action] {
        up |= 1 << UInt64(slot)
        nodeReached(slot)
        return claims.keys.sorted().flatMap { ask(1 << UInt64(slot), $0) }
    }

    package mutating func nodeDown(_ slot: Int) -> [Action] {
        up &= ~(1 << UInt64(slot))
        untold[slot] = nil
        return claims.keys.sorted().flatMap { number in
            claims[number]?.awaited &= ~(1 << UInt64(slot))
            return settle(number)
        }
    }

    /// The next part of what a node that has come up is to be told; nil when it has all.
    package mutating func nextAnnouncement(to slot: Int) -> ExclusiveMessage? {
        guard var filters = untold[slot] else { return nil }
        var holds: [ExclusiveHold] = []
        var bytes = 0
        while bytes < Self.batchBytes, let filter = filters.popLast() {
            guard let entry = entries[filter] else { continue }
            holds.append(hold(filter, entry))
            bytes += filter.text.utf8.count + entry.client.text.utf8.count
        }
        untold[slot] = filters.isEmpty ? nil : filters
        return holds.isEmpty ? nil : .held(holds)
    }

    package mutating func received(_ message: ExclusiveMessage, from slot: Int) -> [Action] {
        switch message {
        case .claim(let number, let client, let time, let filters):
            return claimed(number, filters.map { ExclusiveHold(filter: $0, client: client, time: time) }, by: slot)
        case .answer(let number, let refused):
            guard let claim = claims[number], claim.awaited & 1 << UInt64(slot) != 0 else { return [] }
            claims[number]?.awaited &= ~(1 << UInt64(slot))
            withdraw(refused, number)
            return settle(number)
        case .held(let holds): return compare(holds, with: slot)
        }
    }

    /// Of two that want or have one filter the first keeps it; the client's name decides between two of the same time.
    private static func isBefore(_ one: ExclusiveHold, _ other: ExclusiveHold) -> Bool {
        one.time != other.time
            ? one.time < other.time : one.client.text.utf8.lexicographicallyPrecedes(other.client.text.utf8)
    }

    private mutating func claimed(_ number: UInt64, _ wishes: [ExclusiveHold], by slot: Int) -> [Action] {
        var refused: [ByteString] = []
        var lost: [UInt64] = []
        for wish in wishes {
            guard let entry = entries[wish.filter], entry.client != wish.client else { continue }
            if isPending(entry), Self.isBefore(wish, hold(wish.filter, entry)) {
                entries[wish.filter] = nil
                lost.append(entry.claim)
            } else {
                refused.append(wish.filter)
            }
        }
        return [.send(.answer(number, refused: refused), to: slot)] + lost.flatMap { settle($0) }
    }

    private mutating func compare(_ holds: [ExclusiveHold], with slot: Int) -> [Action] {
        var actions: [Action] = []
        var older: [ExclusiveHold] = []
        for theirs in holds {
            guard let entry = entries[theirs.filter] else { continue }
            let own = hold(theirs.filter, entry)
            let isSameClient = own.client == theirs.client
            if isPending(entry) {
                guard !isSameClient else { continue }
                entries[theirs.filter] = nil
                actions += settle(entry.claim)
            } else if Self.isBefore(theirs, own) {
                if isSameClient {
                    // Its session has come from there.
                    entries[theirs.filter]?.time = theirs.time
                } else {
                    entries[theirs.filter] = nil
                    actions.append(.end(own, holder: theirs.client))
                }
            } else if own != theirs {
                older.append(own)
            }
        }
        return older.isEmpty ? actions : actions + [.send(.held(older), to: slot)]
    }
}
