/// Remembers the keys whose rows the ``RowJudge`` has recently found at fault. Times are monotonic nanoseconds.
struct FailedKeys {
    struct Entry {
        let fault: Verdict.Fault
        var rows: Int
        var lastAt: Int64
        /// Whether a row of the key was accepted after the last failed one.
        var hasGoodRows = false
    }

    /// Beyond this number, the keys are forgotten, and their rows wait for the whole timeout again.
    private static let maxCount = 1 << 16

    private let lifetime: Int64
    private var entries: [UInt64: Entry] = [:]

    init(lifetime: Int64) { self.lifetime = lifetime }

    /// - Returns: nil unless the key's rows have recently failed with this fault.
    func entry(for key: UInt64?, _ fault: Verdict.Fault?, _ now: Int64) -> Entry? {
        guard let key, let entry = entries[key], entry.fault == fault, now - entry.lastAt < lifetime else { return nil }
        return entry
    }

    mutating func noteFailed(rows: Int, of key: UInt64?, _ fault: Verdict.Fault?, _ now: Int64) {
        guard let key, let fault, fault.namesRequest else { return }
        if entries.count >= Self.maxCount { entries = [:] }
        entries[key] = Entry(fault: fault, rows: rows + (entry(for: key, fault, now)?.rows ?? 0), lastAt: now)
    }

    mutating func noteAccepted(_ keys: some Sequence<UInt64>) {
        if !entries.isEmpty { for key in keys { entries[key]?.hasGoodRows = true } }
    }
}
