/// Finds out whether a leader serves other nodes, while none serves this one. Without a leader no filter can be added, so
/// during an election a node may go on routing by those that it has. Pure; times are monotonic milliseconds.
struct LeaderProbe {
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

    /// Whether the node still has all filters: since it lost its leader, too few voters can have had one for a majority.
    /// - Parameter voters: of the last leader; nil for one without a link. Empty if they are unknown.
    mutating func verifyFilters(voters: [Endpoint?], now: Int64) -> Bool {
        let withoutLeader = voters.count { $0 == .local || $0.flatMap { unserved[$0] } != nil }
        let excludesLeader = !voters.isEmpty && 2 * withoutLeader >= voters.count
        if !excludesLeader && now - startedAt >= Self.answerTimeout || isCutOff(now: now) {
            mayHaveMissedFilters = true
        }
        return excludesLeader && !hasSeenLeader && !mayHaveMissedFilters
    }

    /// Whether another node says that a leader serves it.
    var hasSeenLeader: Bool { servedSince != nil }

    /// Whether that has lasted longer than an election.
    func isCutOff(now: Int64) -> Bool { servedSince.map { now - $0 >= Self.confirmation } ?? false }
}
