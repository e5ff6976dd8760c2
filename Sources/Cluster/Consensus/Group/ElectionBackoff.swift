import Buffers

/// Gives elections more time for as long as they fail, as they do on slow disks and links. Times are milliseconds. [ADR-0010]
///
/// A term with a working leader adds nothing to the timeouts, so the loss of a leader is always noticed quickly.
struct ElectionBackoff {
    /// In election timeouts, before the random factor.
    private static let maxDelay: Int64 = 8

    private let runtime: any Runtime
    private let timeout: Int64
    private var ballot: Ballot
    private var ballotAt: Int64
    /// The latest term whose leader this member has heard, or in which it has led and committed an entry.
    private var ledTerm: UInt64
    /// The terms that this member has entered since.
    private var rounds = 0
    /// From 100 to 199, so that members that have split the votes do not do so again.
    private var percent: Int64 = 100
    /// Whether this term has a better candidate; nil if no other candidate is known.
    private var yieldsToRival: Bool?
    /// From the ballot until it was synced, and until this member led. Each grows until then.
    private var sync = (duration: Int64(0), isOver: true)
    private var campaign = (duration: Int64(0), isOver: true)

    init(_ ballot: Ballot, _ configuration: RaftConfiguration) {
        runtime = configuration.runtime
        timeout = Int64(configuration.electionMilliseconds)
        self.ballot = ballot
        ballotAt = runtime.now
        ledTerm = ballot.term
    }

    /// Postpones the next election. It doubles with each round, and allows for the candidate's sync and then the voter's.
    var delay: Int64 {
        guard rounds > 0 else { return 0 }
        let backoff = (timeout << min(rounds - 1, 4)) - timeout
        let percent = yieldsToRival.map { $0 ? 200 : 100 } ?? percent
        return min(backoff + 2 * sync.duration, Self.maxDelay * timeout) * percent / 100
    }

    /// Lengthens a new leader's wait for its followers, whose answers may take as long as their votes did. It ends with the
    /// leader's first commit, before which nothing relies on the leader.
    var leaderGrace: Int64 { rounds > 0 ? min(campaign.duration, Self.maxDelay * timeout) : 0 }

    mutating func heardLeader(term: UInt64) { ledTerm = max(ledTerm, term) }

    /// Another member asks for votes in this member's term. Random timeouts separate two slow candidates only half the time.
    mutating func heardRival(isBetter: Bool) { yieldsToRival = isBetter || yieldsToRival == true }

    /// Call it after the member has changed, and before the results are read.
    mutating func update(_ member: RaftMember) {
        let now = member.core.now
        if member.core.ballot != ballot {
            if member.term > ballot.term { rounds += 1 }
            ballot = member.core.ballot
            ballotAt = now
            yieldsToRival = nil
            percent = 100 + Int64(runtime.random() % 100)
            sync.isOver = false
            campaign.isOver = false
        }
        if !sync.isOver { sync = (now - ballotAt, member.writer.isBallotStored) }
        if !campaign.isOver { campaign = (now - ballotAt, member.isLeader) }
        if rounds > 0, member.isLeader, member.log.term(at: member.commitIndex) == member.term { ledTerm = member.term }
        if ledTerm >= member.term { rounds = 0 }
    }
}
