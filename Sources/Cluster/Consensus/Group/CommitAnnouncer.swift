/// Decides when a leader sends a heartbeat to tell its followers of a commit. Every new entry tells them too, so a busy
/// leader waits briefly for the next one. [ADR-0042]
struct CommitAnnouncer {
    /// Milliseconds. A leader whose entries are further apart is idle, and announces their commits at once.
    private static let idleTime: Int64 = 8

    private var last = (index: UInt64(0), at: Int64.min / 2)
    /// The commit index that the followers were last sent.
    private var announced: UInt64 = 0
    /// When the wait for the next entry ends; `.max` if it has ended.
    private(set) var deadline = Int64.max

    /// Call it at the end of each turn.
    /// - Returns: whether a heartbeat is due.
    mutating func update(_ member: RaftMember) -> Bool {
        let now = member.core.now
        if member.isLeader, member.log.lastIndex != last.index {
            deadline = now - last.at < Self.idleTime ? now + Self.idleTime : .max
            last = (member.log.lastIndex, now)
            announced = member.commitIndex
        }
        if now >= deadline { deadline = .max }
        return member.isLeader && deadline == .max && exchange(&announced, with: member.commitIndex) != announced
    }
}
