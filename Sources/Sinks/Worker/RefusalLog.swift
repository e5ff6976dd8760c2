internal import Logging

/// Says what the other side has refused for good: at once, then how many more, at most each ten seconds.
struct RefusalLog {
    private static let pause: Int64 = 10_000_000_000
    /// Deliveries in a row, over so long a time, after which nobody takes it for the records' own fault.
    private static let lasting = (count: 3, time: Int64(1_000_000_000))

    let hasDeadLetters: Bool
    private var inARow = 0
    private var since: Int64 = 0
    private(set) var isLasting = false
    private var records = 0
    private var reason = ""
    private var nextLine = Int64.min

    init(hasDeadLetters: Bool) { self.hasDeadLetters = hasDeadLetters }

    mutating func add(_ count: Int, _ reason: String, _ now: Int64, _ logger: Logger) {
        if inARow == 0 { since = now }
        inARow += 1
        isLasting = inARow >= Self.lasting.count && now - since >= Self.lasting.time
        records += count
        self.reason = reason
        if now >= nextLine { say(now, logger) }
    }

    /// The last attempt has failed, too. That says nothing of whether the other side is there.
    mutating func addGivenUp(_ count: Int, _ reason: String, _ now: Int64, _ logger: Logger) {
        records += count
        self.reason = "\(reason), at the last attempt"
        if now >= nextLine { say(now, logger) }
    }

    /// Something was taken again.
    mutating func end(_ now: Int64, _ logger: Logger) {
        guard inARow > 0 || records > 0 else { return }
        inARow = 0
        isLasting = false
        if now >= nextLine { say(now, logger) }
    }

    /// When there is more to tell; nil when all has been told.
    var due: Int64? { records > 0 ? nextLine : nil }

    /// Tells what has come since the last line, once it may.
    mutating func tellRest(_ now: Int64, _ logger: Logger) {
        if records > 0, now >= nextLine { say(now, logger) }
    }

    /// The same at the end, whenever the last line was.
    mutating func finish(_ logger: Logger) { say(nextLine, logger) }

    private mutating func say(_ now: Int64, _ logger: Logger) {
        guard records > 0 else { return }
        nextLine = now + Self.pause
        logger.warning(
            hasDeadLetters
                ? "Records were refused for good and are dead letters." : "Records were refused for good and are lost.",
            metadata: ["sink.reason": "\(reason)", "sink.lost": "\(records)"])
        records = 0
    }
}
