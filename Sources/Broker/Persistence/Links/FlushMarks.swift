import Cluster

/// Which nodes have said that all they had published for this one is here, for those who wait for it.
///
/// A node asks all others to flush towards a third one; each puts a mark behind what it has sent there. The third one waits
/// for the marks of all of them, or for the end of those that are gone. Marks and questions can be lost with a link that is renewed:
/// who has asked asks again (``FlushRound``).
struct FlushMarks {
    /// Who asked, and the number that names it there.
    struct Key: Hashable {
        var node: NodeName
        var number: UInt64
    }

    private struct Entry {
        var arrived: Set<NodeName> = []
        var awaited: Set<NodeName>?
        var body: (@Sendable () -> Void)?
        /// Those among them that others reach.
        var alive: Set<NodeName> = []
        var calls = 0
    }

    /// Calls for which a node is waited for that can't be reached from here though who asks reaches it: after an outage links come up one after
    /// another, and its messages with its own.
    private static let patience = 3

    private var entries: [Key: Entry] = [:]
    /// Nodes that went a moment ago, and how often that has been looked at.
    private var missed: [NodeName: Int] = [:]

    /// Marks that nobody expects are passed over: they come again when a question was repeated.
    mutating func expect(_ key: Key) { if entries[key] == nil { entries[key] = Entry() } }

    mutating func forget(_ key: Key) { entries[key] = nil }

    /// Waits for these nodes, instead of those that an earlier call named, which is a second ago. Nothing when it is not expected any more.
    /// - Parameters:
    ///   - nodes: can be reached from where the question comes.
    ///   - lately: could be a moment ago.
    ///   - isReachable: from here.
    /// - Returns: what is to be done now; nil when some are missing.
    mutating func await(
        _ key: Key, _ nodes: [NodeName], _ lately: [NodeName], isReachable: (NodeName) -> Bool,
        _ body: @escaping @Sendable () -> Void
    ) -> (@Sendable () -> Void)? {
        guard var entry = entries[key] else { return nil }
        entry.calls += 1
        entry.alive = entry.calls <= Self.patience ? Set(nodes) : []
        // Who is gone has said all that it will.
        entry.awaited = Set((nodes + lately).filter { isReachable($0) || missed[$0] != nil }).union(entry.alive)
        entry.body = body
        entries[key] = entry
        return finish(key)
    }

    mutating func arrived(_ key: Key, from node: NodeName) -> (@Sendable () -> Void)? {
        guard entries[key]?.arrived.insert(node).inserted ?? false else { return nil }
        return finish(key)
    }

    private mutating func finish(_ key: Key) -> (@Sendable () -> Void)? {
        guard let entry = entries[key], let awaited = entry.awaited, awaited.isSubset(of: entry.arrived) else {
            return nil
        }
        entries[key] = nil
        return entry.body
    }

    // MARK: Nodes

    /// Twice a second: who has not come back since the last call has said all that it will.
    mutating func tick() -> [@Sendable () -> Void] {
        let over = missed.filter { $0.value > 0 }.keys
        missed = missed.filter { $0.value == 0 }.mapValues { $0 + 1 }
        guard !over.isEmpty else { return [] }
        return Array(entries.keys).compactMap { key in
            let alive = entries[key]?.alive ?? []
            entries[key]?.awaited?.subtract(over.filter { !alive.contains($0) })
            return finish(key)
        }
    }

    mutating func nodeUp(_ node: NodeName) { missed[node] = nil }

    /// Nobody waits for what it asked. Its own marks may come yet: a link that is renewed is down for a moment, and the node keeps
    /// what had not arrived.
    mutating func nodeDown(_ node: NodeName) {
        missed[node] = 0
        entries = entries.filter { $0.key.node != node }
    }

}
