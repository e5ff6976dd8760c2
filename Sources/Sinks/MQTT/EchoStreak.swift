/// Notices that a broker returns messages after all, although it has seemed to have No Local. It needs no pings, and withholds
/// nothing. Pure: messages are hashes, and times are monotonic milliseconds.
struct EchoStreak {
    /// A message that has not returned within this time ends the streak.
    private static let maxDelay: Int64 = 2000
    private static let maxAwaited = 16
    /// So many messages in a row must return. Another client is more likely to repeat a message than to match different ones.
    private static let needed = (different: 5, total: 16)

    private var awaited: [(message: UInt64, time: Int64)] = []
    private var different: Set<UInt64> = []
    private var total = 0

    mutating func noteSent(_ message: @autoclosure () -> UInt64, now: Int64) {
        endIfOverdue(now)
        // The echo of a message that is not awaited could be counted for an equal one.
        guard awaited.count < Self.maxAwaited else { return total = 0 }
        awaited.append((message(), now))
    }

    /// - Returns: whether the streak is too long for a coincidence.
    mutating func noteReceived(_ message: @autoclosure () -> UInt64, now: Int64) -> Bool {
        endIfOverdue(now)
        guard let next = awaited.first?.message, next == message() else { return false }
        awaited.removeFirst()
        different.insert(next)
        total += 1
        return different.count >= Self.needed.different || total >= Self.needed.total
    }

    private mutating func endIfOverdue(_ now: Int64) {
        guard let time = awaited.first?.time, now - time > Self.maxDelay else { return }
        awaited.removeAll(keepingCapacity: true)
        different.removeAll(keepingCapacity: true)
        total = 0
    }
}
