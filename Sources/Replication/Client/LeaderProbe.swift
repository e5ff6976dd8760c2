/// Finds out whether a leader serves other nodes, while none serves this one. Without a leader no filter can be added, so
/// a node may go on routing by those that it has. Pure; times are monotonic milliseconds.
struct LeaderProbe {
    private static let interval: Int64 = 100
    /// After this long, a node that has not answered is taken to have no leader.
    private static let answerTimeout: Int64 = 1000
    /// Other nodes notice a lost leader sooner than this, so after it they have one.
    private static let confirmation = SessionLogClient.leaderTimeout + 500

    private let startedAt: Int64
    private var sentAt: Int64?
    private var answered: Set<Endpoint> = []
    /// When each node last said that it is served, unless it has denied it since.
    private var served: [Endpoint: Int64] = [:]
    private var servedSince: Int64?

    init(now: Int64) { startedAt = now }

    /// Whether the peers are to be asked.
    mutating func isDue(now: Int64) -> Bool {
        served = served.filter { now - $0.value < SessionLogClient.leaderTimeout }
        if served.isEmpty { servedSince = nil }
        guard sentAt.map({ now - $0 >= Self.interval }) ?? true else { return false }
        sentAt = now
        return true
    }

    mutating func record(isServed: Bool, from endpoint: Endpoint, now: Int64) {
        answered.insert(endpoint)
        served[endpoint] = isServed ? now : nil
        servedSince = served.isEmpty ? nil : servedSince ?? now
    }

    /// Whether a leader may be serving other nodes.
    func isUnverified(peers: [Endpoint], now: Int64) -> Bool {
        servedSince != nil || now - startedAt < Self.answerTimeout && (peers.isEmpty || !answered.isSuperset(of: peers))
    }

    /// Whether one certainly does.
    func isCutOff(now: Int64) -> Bool { servedSince.map { now - $0 >= Self.confirmation } ?? false }
}
