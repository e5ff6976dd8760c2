/// Decides which core sends each queue's replicated rows. Here each partition counts as a queue. It runs on the leader. Pure:
/// times are monotonic milliseconds. [ADR-0037]
package struct LeasePlanner {
    package struct Queue {
        package let key: UInt64
        package var epoch: UInt64 = 0
        package var holder: String?
        package var successor: String?
        /// The cores that are ready and can run its action.
        package var candidates: [String] = []
        /// Its holder is down, or has not been able to run it for a while.
        package var isAbandoned = false
        /// It has had rows lately.
        package var isBusy = false
        /// Its holder gets no response from the receiver.
        package var isUnreachable = false
        /// The core that is to hold it, if that is a candidate.
        package var pinnedTo: String?

        package init(key: UInt64) { self.key = key }
    }

    package enum Step: Equatable {
        /// The holder finishes its requests, and then passes the lease on.
        case move(key: UInt64, epoch: UInt64, to: String)
        case grant(key: UInt64, epoch: UInt64, to: String)
    }

    /// The cores that could not reach a queue's receiver.
    private struct Outage {
        var tried: [String] = []
        var nextRound: Int64 = 0
        var delay: Int64 = 30_000
        var lastFailure: Int64 = 0
    }

    /// A step that has had no effect is repeated after this time.
    private static let stepTimeout: Int64 = 2000
    /// A holder may wait this long for a slow request.
    private static let moveTimeout: Int64 = 15_000
    private static let maxOutageDelay: Int64 = 300_000
    /// For so long, balancing avoids a core that could not reach the receiver.
    private static let outageMemory: Int64 = 600_000

    private var steps: [UInt64: (epoch: UInt64, core: String, at: Int64)] = [:]
    private var outages: [UInt64: Outage] = [:]
    private var held: [String: (all: Int, busy: Int)] = [:]

    package init() {}

    /// - Parameter draining: the cores that should hold no lease.
    package mutating func plan(_ queues: [Queue], leader: String, draining: Set<String>, now: Int64) -> [Step] {
        let epochs = Dictionary(queues.map { ($0.key, $0.epoch) }) { first, _ in first }
        steps = steps.filter { epochs[$0.key] == $0.value.epoch }
        outages = outages.filter { epochs[$0.key] != nil && now - $0.value.lastFailure < Self.outageMemory }
        held = [:]
        for queue in queues {
            if let core = steps[queue.key]?.core ?? queue.successor ?? queue.holder { count(queue, on: core, 1) }
        }
        return queues.compactMap { step(for: $0, leader: leader, draining: draining, now: now) }
    }

    private mutating func step(for queue: Queue, leader: String, draining: Set<String>, now: Int64) -> Step? {
        if queue.successor != nil, steps[queue.key] == nil {
            steps[queue.key] = (queue.epoch, queue.successor ?? "", now)
        }
        let waited = steps[queue.key].map { now - $0.at } ?? .max
        guard waited >= Self.stepTimeout else { return nil }
        let isPinned = queue.pinnedTo.map(queue.candidates.contains) ?? false
        let candidates = queue.candidates.filter { !isPinned || $0 == queue.pinnedTo }
        let ranked = candidates.filter { $0 != queue.holder || queue.successor != nil }.sorted {
            (draining.contains($0) ? 1 : 0, load(of: $0, queue), $0 == leader ? 0 : 1, $0)
                < (draining.contains($1) ? 1 : 0, load(of: $1, queue), $1 == leader ? 0 : 1, $1)
        }
        guard let holder = queue.holder, !queue.isAbandoned, queue.successor == nil || waited < Self.moveTimeout else {
            let core = ranked.first { $0 == queue.successor } ?? ranked.first
            return core.map { .grant(key: queue.key, epoch: queue.epoch, to: begin(queue, to: $0, now)) }
        }
        guard queue.successor == nil else { return nil }
        let others = ranked.filter { !draining.contains($0) }
        let tried = outages[queue.key]?.tried ?? []
        let core: String? =
            if isPinned {
                ranked.first
            } else if queue.isUnreachable && !draining.contains(holder) {
                nextInOutage(queue.key, holder: holder, others, now)
            } else if draining.contains(holder) {
                others.first { !tried.contains($0) } ?? others.first
            } else if queue.isBusy {
                others.first { !tried.contains($0) && held[$0]?.busy ?? 0 < (held[holder]?.busy ?? 0) - 1 }
            } else {
                nil
            }
        return core.map { .move(key: queue.key, epoch: queue.epoch, to: begin(queue, to: $0, now)) }
    }

    /// Each core tries once. If none gets through, the receiver itself is down, and the next round waits longer.
    private mutating func nextInOutage(_ key: UInt64, holder: String, _ others: [String], _ now: Int64) -> String? {
        var outage = outages[key] ?? Outage()
        defer { outages[key] = outage }
        outage.lastFailure = now
        if !outage.tried.contains(holder) {
            outage.tried.append(holder)
            outage.nextRound = now + outage.delay
        }
        if let untried = others.first(where: { !outage.tried.contains($0) }) { return untried }
        guard now >= outage.nextRound else { return nil }
        outage.tried = [holder]
        outage.delay = min(2 * outage.delay, Self.maxOutageDelay)
        outage.nextRound = now + outage.delay
        return others.first
    }

    private func load(of core: String, _ queue: Queue) -> Int {
        let (all, busy) = held[core] ?? (0, 0)
        return queue.isBusy ? busy << 20 + all : all
    }

    private mutating func count(_ queue: Queue, on core: String, _ change: Int) {
        held[core, default: (0, 0)].all += change
        if queue.isBusy { held[core, default: (0, 0)].busy += change }
    }

    private mutating func begin(_ queue: Queue, to core: String, _ now: Int64) -> String {
        assert(queue.candidates.contains(core), "A lease goes only to a core that can run its action.")
        if let previous = steps[queue.key]?.core ?? queue.holder { count(queue, on: previous, -1) }
        count(queue, on: core, 1)
        steps[queue.key] = (queue.epoch, core, now)
        return core
    }
}
