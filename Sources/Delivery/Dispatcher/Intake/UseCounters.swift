import RowQueue

/// A sink's counters, for each use of it by a rule.
struct UseCounters {
    private(set) var keys: [UseKey] = []
    private var counters: [SinkCounters] = []
    private var indexes: [UseKey: Int] = [:]

    subscript(use: Int) -> SinkCounters {
        get { counters[use] }
        _modify { yield &counters[use] }
    }

    /// The same for the same key.
    mutating func index(of key: UseKey) -> Int {
        if let known = indexes[key] { return known }
        indexes[key] = keys.count
        keys.append(key)
        counters.append(SinkCounters())
        return keys.count - 1
    }

    /// Finds the index for a stored row. A row of the action's current version counts for its rule's latest generation.
    mutating func index(of key: UseKey, isCurrent: Bool) -> Int {
        guard isCurrent else { return index(of: key) }
        return index(
            of: keys.filter { $0.ruleID == key.ruleID && $0.place == key.place }.max { $0.generation < $1.generation }
                ?? key)
    }

    var total: SinkCounters { counters.reduce(into: SinkCounters(), +=) }

    /// The generations of a rule together.
    var byRule: [(ruleID: String, counters: SinkCounters)] {
        var result: [(ruleID: String, counters: SinkCounters)] = []
        for (key, counters) in zip(keys, counters) {
            if let index = result.firstIndex(where: { $0.ruleID == key.ruleID }) {
                result[index].counters += counters
            } else {
                result.append((key.ruleID, counters))
            }
        }
        return result
    }
}

/// The rows of an appender's tick that are not in its chunk, by use.
struct AppendTally {
    private(set) var uses: [(use: Int, passed: Int, transferred: Int)] = []
    /// Why the last row could not be rendered.
    var lastError: String?

    /// The row could not be rendered, and the action's `on_error` takes its event.
    mutating func passToErrorAction(_ use: Int) { uses[slot(use)].passed += 1 }

    /// The row has gone to the shared log.
    mutating func transfer(_ use: Int) { uses[slot(use)].transferred += 1 }

    mutating func removeAll() {
        uses.removeAll(keepingCapacity: true)
        lastError = nil
    }

    private mutating func slot(_ use: Int) -> Int {
        if let known = uses.firstIndex(where: { $0.use == use }) { return known }
        uses.append((use, 0, 0))
        return uses.count - 1
    }
}
