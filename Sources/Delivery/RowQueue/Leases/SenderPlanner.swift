/// How many cores may send an action's replicated rows.
package struct SenderPolicy: Sendable {
    package var maxSenders: Int
    /// Several cores send only once so many rows are queued; nil if they always do.
    package var minBacklog: Int?

    package init(maxSenders: Int, minBacklog: Int? = nil) {
        self.maxSenders = maxSenders
        self.minBacklog = minBacklog
    }
}

/// Decides how many partitions one queue has, and which cores should hold them. The ``LeasePlanner`` moves them there. It runs
/// on the leader. Pure: times are monotonic milliseconds. [ADR-0054]
package struct SenderPlanner {
    package struct Queue {
        /// One for each partition, all with the same candidates.
        package var leases: [LeasePlanner.Queue]
        package var policy: SenderPolicy
        package var rows = 0
        /// Rises with each row that leaves the shared log.
        package var removedRows = 0
        /// The receiver takes rows, and no pause or breaker holds them back.
        package var isDelivering = false
        /// The holders that a fault has paused while another one is connected.
        package var failing: Set<String> = []
        /// See ``QueueHealth/needsOneSender``.
        package var needsOneSender = false

        package init(leases: [LeasePlanner.Queue], policy: SenderPolicy) {
            self.leases = leases
            self.policy = policy
        }
    }

    package enum Plan: Equatable {
        /// For each partition, the core that should hold it; nil for any.
        case place([String?])
        /// One core holds all partitions. They are to be replaced by one for each of these cores.
        case divide([String])
    }

    /// A delay that doubles if it is needed again soon.
    private struct Backoff {
        private static let maxDelay: Int64 = 300_000

        private var delay: Int64 = 0
        private(set) var end = Int64.min / 2

        mutating func start(first: Int64, _ now: Int64) {
            guard now >= end else { return }
            delay = now - end > Self.maxDelay ? first : min(2 * delay, Self.maxDelay)
            end = now + delay
        }
    }

    /// Below this many rows a second, the receiver is the limit or the load is light, so more senders would not help.
    private static let minRate = 500
    /// A queue is divided quickly, and a short burst does not keep it divided.
    private static let sampleTime: (undivided: Int64, divided: Int64) = (100, 5000)
    /// A fault that affects all senders pauses them within this time.
    private static let failureTime: Int64 = 3000
    /// A queue returns to one sender after this time below ``minRate``.
    private static let quietTime: Int64 = 30_000
    private static let firstDivisionDelay: Int64 = 5000
    private static let firstAvoidance: Int64 = 30_000

    private var sample: (removedRows: Int, at: Int64)?
    private var busyUntil = Int64.min
    /// A sender has asked for all partitions, and does not have them yet.
    private var isGathering = false
    private var undivided = Backoff()
    private var failingSince: [String: (at: Int64, removedRows: Int)] = [:]
    /// The cores that could not deliver.
    private var avoided: [String: Backoff] = [:]

    package init() {}

    /// - Parameter spared: the cores that should hold no partition.
    package mutating func plan(_ queue: Queue, sparing spared: Set<String>, now: Int64) -> Plan {
        measure(queue, now)
        noteObstacles(queue, now)
        let leases = queue.leases
        let candidates = leases[0].candidates
        let usable = candidates.filter { !spared.contains($0) && avoided[$0]?.end ?? now <= now }
        let wanted = wantsSeveral(queue, now) ? min(queue.policy.maxSenders, usable.count) : 1
        guard leases.count > 1 || wanted > 1 else { return .place([nil]) }
        let holders = leases.map { $0.successor ?? $0.holder }
        // A holder that is installing an edit is back in a moment.
        guard leases.allSatisfy({ $0.isAbandoned || $0.holder.map(candidates.contains) ?? true }) else {
            return .place(holders)
        }
        if wanted > 1, wanted <= leases.count, leases.count <= queue.policy.maxSenders {
            return .place(Self.spread(holders, over: usable))
        }
        let known = holders.compactMap(\.self)
        let core = (known + candidates).first(where: (usable.isEmpty ? candidates : usable).contains)
        guard let core, leases.allSatisfy({ $0.holder == core && $0.successor == nil }) else {
            return .place(holders.map { _ in core })
        }
        // In another order for each queue, so that queues with few senders use all cores.
        let others = usable.filter { $0 != core }.sorted {
            stableHash(text: $0, seed: leases[0].key) < stableHash(text: $1, seed: leases[0].key)
        }
        return .divide([core] + others.prefix(max(0, wanted - 1)))
    }

    private mutating func measure(_ queue: Queue, _ now: Int64) {
        guard let (removedRows, at) = sample else {
            sample = (queue.removedRows, now)
            if queue.leases.count > 1 { busyUntil = now + Self.quietTime }
            return
        }
        guard now - at >= (queue.leases.count > 1 ? Self.sampleTime.divided : Self.sampleTime.undivided) else { return }
        sample = (queue.removedRows, now)
        guard (queue.removedRows - removedRows) * 1000 >= Self.minRate * Int(now - at) else { return }
        if queue.isDelivering, queue.leases.count > 1 || queue.rows >= queue.policy.minBacklog ?? 0 {
            busyUntil = now + Self.quietTime
        }
    }

    private mutating func noteObstacles(_ queue: Queue, _ now: Int64) {
        let known = exchange(&failingSince, with: [:])
        for core in queue.failing { failingSince[core] = known[core] ?? (now, queue.removedRows) }
        guard queue.leases.count > 1 else {
            if exchange(&isGathering, with: false) { undivided.start(first: Self.firstDivisionDelay, now) }
            return
        }
        if queue.needsOneSender { isGathering = true }
        // A sender without rows stays connected, so others must also have delivered since.
        let failed = failingSince.filter { now - $1.at >= Self.failureTime && queue.removedRows > $1.removedRows }.keys
        for holder in queue.leases.filter(\.isUnreachable).compactMap(\.holder) + failed {
            avoided[holder, default: Backoff()].start(first: Self.firstAvoidance, now)
        }
    }

    private func wantsSeveral(_ queue: Queue, _ now: Int64) -> Bool {
        guard !isGathering, !queue.needsOneSender, now >= undivided.end,
            queue.policy.minBacklog == nil || now < busyUntil
        else {
            return false
        }
        // In an outage the cores try the receiver one after the other.
        return queue.leases.count > 1 || queue.isDelivering || queue.rows == 0
    }

    /// Each core keeps one of its partitions, and the others go to the cores with the fewest.
    private static func spread(_ holders: [String?], over cores: [String]) -> [String?] {
        var load: [String: Int] = [:]
        let kept = holders.map { holder -> String? in
            guard let holder, cores.contains(holder), load.updateValue(1, forKey: holder) == nil else { return nil }
            return holder
        }
        return zip(kept, holders).map { kept, holder in
            func rank(_ core: String) -> (Int, Int) { (load[core] ?? 0, core == holder ? 0 : 1) }
            guard kept == nil, let core = cores.min(by: { rank($0) < rank($1) }) else { return kept }
            load[core, default: 0] += 1
            return core
        }
    }
}
