import Buffers

/// The size of one queue, and its forecast.
package struct QueueRecord: ControlMessage {
    package enum Kind: String, ControlMessage, CaseIterable {
        /// An action's rows and dead letters.
        case action
        /// A rule's own dead letters.
        case rule
        case session
        /// The sessions of a filter that has so many that they count as one queue.
        case broadcast
    }

    package var kind: Kind
    /// An action's or a rule's id, a client id, or a topic filter.
    package var id: String
    /// The node that alone has this part of the queue; null if the core nodes replicate it.
    @Nullable package var node: String?
    /// This counts the rows or messages, and not the dead letters.
    package var rows: Int
    package var deadLetters = 0
    /// This includes the dead letters.
    package var bytes: Int
    /// The queue is full at this size. It is null if nothing limits the queue, or the disk is full.
    @Nullable package var capacityBytes: Int?
    /// The queue has passed half of its capacity, and has not fallen below two fifths since.
    package var isHalfFull = false
    /// QoS 1 and 2 messages are refused because of it, or were a few seconds ago.
    package var isRefusing = false
    /// The age of the oldest row, or without rows of the oldest dead letter; null if it cannot be read.
    @Nullable package var oldestAgeMs: Int?
    /// The net rate over the last five minutes; null until the queue has been measured for a few seconds.
    @Nullable package var growthBytesPerSecond: Double?
    /// It is 0 for a full queue, and null if the queue does not grow or its growth is unknown.
    @Nullable package var fullInMs: Int?
}

/// The large queues of a cluster, or of one node.
package struct QueueList: ControlMessage {
    package struct Sessions: ControlMessage {
        /// The persistent sessions that have queued messages. Only the fullest are listed as queues.
        package var count: Int
        package var messages: Int
    }

    /// The part of a node's budget that no queue uses.
    package struct Budget: ControlMessage {
        package var node: String
        /// This and `freeRows` are null on a node without a store, or with a full disk.
        @Nullable package var freeBytes: Int?
        /// The memory budget has room for the index of this many further rows or messages.
        @Nullable package var freeRows: Int?
    }

    /// The fullest queue is first.
    package var queues: [QueueRecord]
    /// This is null if the session log's leader has not answered. The replicated queues are missing then too.
    @Nullable package var sessions: Sessions?
    package var budgets: [Budget]
    /// The queues that only these nodes have are missing.
    package var missingNodes: [String] = []
}

extension QueueRecord {
    private static let minAgeMs = 10_000

    /// The used fraction of its capacity.
    var fill: Double { isRefusing ? 1 : capacityBytes.map { Double(bytes) / Double(max(1, $0)) } ?? 0 }
    var isFull: Bool { fill >= 1 }
    package var isOfSessions: Bool { kind == .session || kind == .broadcast }

    /// A queue that is delivered as fast as it fills is not large.
    var isLarge: Bool { deadLetters > 0 || fill >= 0.01 || oldestAgeMs ?? 0 >= Self.minAgeMs }

    package var name: String { isOfSessions ? id : ShortForm.naming(id) }

    /// The forecast is a text such as `full in 3 d 4 h`.
    package var forecast: String {
        if isFull { return "full" }
        if capacityBytes == nil { return "capacity unknown" }
        if let fullInMs { return "full in \(fullInMs.asDuration)" }
        return growthBytesPerSecond == nil ? "growth unknown" : "not growing"
    }

    /// The figures are a text such as `50 rows, 12 KB of 25.3 GB, oldest 2 min, not growing`.
    package var figures: String {
        let counts = [(rows, kind == .action ? "row" : "message"), (deadLetters, "dead letter")]
        return counts.filter { $0.0 > 0 }.map { $0.counting($1) }.joined(separator: " and ")
            + ", \(bytes.asSize)\(capacityBytes.map { " of \($0.asSize)" } ?? "")"
            + ", oldest \(oldestAgeMs?.asDuration ?? "unknown"), \(forecast)"
    }
}

extension QueueList {
    /// The sentence that says what the report lacks; nil if it is complete.
    package var gap: String? {
        let parts =
            (missingNodes.isEmpty ? [] : ["\(missingNodes.joined(separator: ", ")) did not answer"])
            + (sessions == nil ? ["no leader has counted the sessions and the replicated queues"] : [])
        return parts.isEmpty ? nil : "The list of queues is incomplete: \(parts.joined(separator: ", and "))."
    }

    /// Returns one line for each large queue. It names the node only if the cluster has several.
    package var lines: [String] {
        queues.map { queue in
            let node = budgets.count + missingNodes.count > 1 ? queue.node.map { " on \($0)" } : nil
            return "\(queue.kind.rawValue) \(queue.name)\(node ?? ""): \(queue.figures)"
        }
    }

    /// Joins the nodes' own reports.
    package init(merging parts: [QueueList], missingNodes: [String]) {
        // During an election, two nodes may take themselves for the leader.
        let leader = parts.first { $0.sessions != nil }
        let queues =
            parts.flatMap { $0.queues.filter { $0.node != nil } } + (leader?.queues.filter { $0.node == nil } ?? [])
        self.init(
            queues: queues.sorted { ($1.fill, $0.id) < ($0.fill, $1.id) }, sessions: leader?.sessions,
            budgets: parts.flatMap(\.budgets), missingNodes: missingNodes)
    }
}

package enum QueueOperations {
    static let all: [any AnyControlOperation] = [here, list]

    /// This node's own queues, and on the session log's leader also the replicated ones.
    package static let here = ControlOperation<Empty, QueueList>.query("queues.here") { plane, _, _ in
        try plane.queues.list()
    }.with(peerTimeout: .seconds(1)).unredacted

    package static let list = ControlOperation<Empty, QueueList>.query("queues.list") { plane, caller, none in
        let gathered = try plane.gather(here, none, as: caller)
        return QueueList(merging: gathered.values, missingNodes: gathered.missingNodes)
    }.unredacted
}
