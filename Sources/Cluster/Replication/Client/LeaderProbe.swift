/// Finds out whether a leader serves other nodes, while none serves this one. Without a leader no filter can be added, so
/// during an election a node may go on routing by those that it has. Pure; times are monotonic milliseconds.
struct LeaderProbe {
    enum Finding {
        /// Since the node lost its leader, too few voters can have had one for a majority, so it still has all filters.
        case noLeader
        case unknown
        /// Another node says that a leader serves it.
        case newLeader
        /// Other nodes have said so for longer than an election takes.
        case lastingLeader
    }

    private static let interval: Int64 = 100
    /// For how long the other nodes may take to answer.
    private static let answerTimeout: Int64 = 1000
    /// Other nodes notice a lost leader sooner than this, so after it they have one.
    private static let confirmation = SessionLogClient.leaderTimeout + 500

    private let startedAt: Int64
    private var sentAt: Int64?
    /// When each node last said that it is served, unless it has denied it since.
    private var served: [Endpoint: Int64] = [:]
    /// The reverse.
    private var unserved: [Endpoint: Int64] = [:]
    private var servedSince: Int64?
    /// A leader may have added filters since the probe began, whatever the nodes say later.
    private var mayHaveMissedFilters = false

    init(now: Int64) { startedAt = now }

    /// Whether the peers are to be asked.
    mutating func isDue(now: Int64) -> Bool {
        served = served.filter { now - $0.value < SessionLogClient.leaderTimeout }
        unserved = unserved.filter { now - $0.value < SessionLogClient.leaderTimeout }
        if served.isEmpty { servedSince = nil }
        guard sentAt.map({ now - $0 >= Self.interval }) ?? true else { return false }
        sentAt = now
        return true
    }

    mutating func record(isServed: Bool, from endpoint: Endpoint, now: Int64) {
        served[endpoint] = isServed ? now : nil
        unserved[endpoint] = isServed ? nil : now
        servedSince = served.isEmpty ? nil : servedSince ?? now
    }

    /// - Parameter voters: of the last leader; nil for one without a link. Empty if they are unknown.
    mutating func finding(voters: [Endpoint?], now: Int64) -> Finding {
        let withoutLeader = voters.count { $0 == .local || $0.flatMap { unserved[$0] } != nil }
        let excludesLeader = !voters.isEmpty && 2 * withoutLeader >= voters.count
        let isLasting = servedSince.map { now - $0 >= Self.confirmation } ?? false
        if !excludesLeader && now - startedAt >= Self.answerTimeout || isLasting { mayHaveMissedFilters = true }
        guard servedSince == nil else { return isLasting ? .lastingLeader : .newLeader }
        return excludesLeader && !mayHaveMissedFilters ? .noLeader : .unknown
    }
}
