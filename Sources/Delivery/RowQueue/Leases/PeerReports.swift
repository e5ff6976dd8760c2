import Buffers

/// What a node tells all others about its queues.
struct QueueReport: Equatable {
    struct Queue: Equatable {
        /// It has a worker with a sink for this version of the action.
        var isRunning = false
        /// The rows that only this node has.
        var ownRows = 0
        /// From a core's copy of the shared log.
        var shared: Shared?
        /// Set if it holds the lease.
        var health: QueueHealth?
    }

    struct Shared: Equatable {
        var rows = 0
        var bytes = 0
        var isPaused: Bool?
        /// Of its partitions, without repeats.
        var holders: [String] = []
    }

    /// It is a core that is served, can read its copy of the shared log, and may hold a lease.
    var isReady = false
    var isLeading = false
    var isDraining = false
    /// By the action's current stream.
    var queues: [StreamName: Queue] = [:]
    /// From the leader: by action id, the rows of removed actions in the shared log.
    var removed: [String: Int] = [:]
    /// The same for the node's own log.
    var ownRemoved: [String: Int] = [:]
    /// See ``SharedRowLog/Conditions/catchingUp``.
    var isCatchingUp = false
    /// It is stopping, and the other cores are no majority, so all nodes are to stop sending replicated rows.
    var endsQuorum = false
    /// Which rules or actions it cannot run, and why; empty if it runs all.
    var incompleteRules = ""
    var budget = BudgetReport()

    func append(to buffer: OutputBuffer) {
        for flag in [isReady, isLeading, isDraining] { buffer.append(flag: flag) }
        buffer.append(list: queues) { stream, queue in
            buffer.append(counted: stream.bytes)
            buffer.append(flag: queue.isRunning)
            buffer.append(littleEndian: queue.ownRows)
            buffer.append(flag: queue.shared != nil)
            if let shared = queue.shared {
                for number in [shared.rows, shared.bytes] { buffer.append(littleEndian: number) }
                buffer.append(shared.isPaused.map { $0 ? 2 : 1 } ?? 0 as UInt8)
                buffer.append(counted: shared.holders.joined(separator: "\0"))
            }
            buffer.append(optional: queue.health.map { OutputBuffer.encode($0.append) })
        }
        for counts in [removed, ownRemoved] {
            buffer.append(list: counts) { action, rows in
                buffer.append(counted: action)
                buffer.append(littleEndian: rows)
            }
        }
        buffer.append(flag: isCatchingUp)
        buffer.append(counted: incompleteRules)
        buffer.append(flag: endsQuorum)
        budget.append(to: buffer)
    }
}

extension QueueReport {
    init(_ input: inout StoredReader) {
        self.init(isReady: input.flag(), isLeading: input.flag(), isDraining: input.flag())
        for case (let stream?, let queue) in input.list({ (StreamName(Array($0.counted())[...]), Self.queue(&$0)) }) {
            queues[stream] = queue
        }
        for counts in [\Self.removed, \.ownRemoved] {
            self[keyPath: counts] = Dictionary(input.list { ($0.text(), $0.integer(Int.self)) }) { $1 }
        }
        isCatchingUp = input.flag()
        if !input.isAtEnd { incompleteRules = input.text() }
        if !input.isAtEnd { endsQuorum = input.flag() }
        if !input.isAtEnd { budget = BudgetReport(&input) }
    }

    private static func queue(_ input: inout StoredReader) -> Queue {
        var queue = Queue(isRunning: input.flag(), ownRows: input.integer())
        if input.flag() {
            var shared = Shared(rows: input.integer(), bytes: input.integer())
            let pause = input.byte()
            shared.isPaused = pause == 0 ? nil : pause == 2
            shared.holders = input.text().split(separator: "\0").map(String.init)
            queue.shared = shared
        }
        if var health = input.optional().map(StoredReader.init) { queue.health = QueueHealth(&health) }
        return queue
    }
}

/// The other nodes' latest reports, and when to send this node's. Pure: times are monotonic milliseconds.
///
///     format (1) · cluster (8) · node · the report, unless it is unchanged
struct PeerReports {
    /// No node has a shorter ``timeout``. It exceeds the time for which a node that is cut off takes itself to be served.
    static let minTimeout: Int64 = 2000
    private static let heartbeatInterval: Int64 = 500
    /// A node that has not been able to report for so long may count as down.
    static let maxPause = minTimeout - heartbeatInterval
    private static let repeatInterval: Int64 = 5000
    private static let format: UInt8 = 1

    /// A node counts as down after this silence.
    let timeout: Int64
    private let name: String
    private var peers: [String: (report: QueueReport?, heardAt: Int64)] = [:]
    private var sent: (report: QueueReport, at: Int64)?
    private var heartbeatAt = Int64.min

    init(name: String, timeout: Int64) {
        assert(timeout >= Self.minTimeout, "A sender's lease ends before the sender counts as down.")
        self.name = name
        self.timeout = timeout
    }

    /// By node.
    var reports: [String: QueueReport] { peers.compactMapValues(\.report) }

    /// - Returns: whether it says something new.
    mutating func receive(_ message: Bytes, cluster: UInt64, now: Int64) -> Bool {
        var input = StoredReader(message)
        guard input.byte() == Self.format, input.integer() == cluster, case let node = input.text(), !input.hasFailed
        else { return false }
        // It may have missed this node's report.
        if peers[node] == nil { sent = nil }
        let known = peers[node]?.report
        let report = input.isAtEnd ? known : QueueReport(&input)
        guard !input.hasFailed else { return false }
        peers[node] = (report, now)
        return report != known || sent == nil
    }

    mutating func expire(now: Int64) { peers = peers.filter { now - $0.value.heardAt <= timeout } }

    /// - Returns: the message to broadcast, if one is due.
    mutating func message(for report: QueueReport, cluster: UInt64, now: Int64) -> [UInt8]? {
        let isWhole = sent.map { $0.report != report || now - $0.at >= Self.repeatInterval } ?? true
        guard isWhole || now >= heartbeatAt else { return nil }
        if isWhole { sent = (report, now) }
        heartbeatAt = now + Self.heartbeatInterval
        return OutputBuffer.encode { buffer in
            buffer.append(Self.format)
            buffer.append(littleEndian: cluster)
            buffer.append(counted: name)
            if isWhole { report.append(to: buffer) }
        }
    }
}
