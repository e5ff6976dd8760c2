/// Which nodes have not heard yet of clients whose sessions came or went here, and what waits until they have.
struct SessionAnnouncements {
    typealias Body = @Sendable (PersistentShard) -> Void

    struct Waiting {
        /// By slot, the last batch that tells of it.
        fileprivate var awaited: [Int: UInt64]
        fileprivate var ticks = 0
        let shard: Int
        let body: Body
    }

    /// By slot, the last batch about this node's clients that is not known to have arrived.
    private var untold: [Int: UInt64] = [:]
    private var waiting: [Waiting] = []

    mutating func posted(_ number: UInt64, to slot: Int) { untold[slot] = number }

    /// - Returns: false when all know everything already: nothing waits then.
    mutating func wait(on shard: Int, _ body: @escaping Body) -> Bool {
        if untold.isEmpty { return false }
        waiting.append(Waiting(awaited: untold, shard: shard, body: body))
        return true
    }

    // MARK: What ends a wait; each returns what is to be done now

    mutating func acknowledged(upTo number: UInt64, by slot: Int) -> [Waiting] {
        if let last = untold[slot], last <= number { untold[slot] = nil }
        return settle { if let last = $0.awaited[slot], last <= number { $0.awaited[slot] = nil } }
    }

    mutating func nodeDown(_ slot: Int) -> [Waiting] {
        untold[slot] = nil
        return settle { $0.awaited[slot] = nil }
    }

    /// Twice a second: who is silent is not waited for for more than a second.
    mutating func tick() -> [Waiting] {
        settle { waiting in
            waiting.ticks += 1
            if waiting.ticks > 2 { waiting.awaited = [:] }
        }
    }

    private mutating func settle(_ change: (inout Waiting) -> Void) -> [Waiting] {
        guard !waiting.isEmpty else { return [] }
        for index in waiting.indices { change(&waiting[index]) }
        let done = waiting.filter(\.awaited.isEmpty)
        waiting.removeAll(where: \.awaited.isEmpty)
        return done
    }
}
