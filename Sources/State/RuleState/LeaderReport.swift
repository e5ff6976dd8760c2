import Buffers
import RowQueue

/// What the leader tells the other nodes of the states, since a replicant cannot see their queues.
struct LeaderReport: Equatable {
    /// Their queues take no more inputs.
    var full: [StateName] = []
    /// They are active, or have not drained yet.
    var live: [StateName] = []

    func encoded(for clusterID: UInt64) -> [UInt8] {
        OutputBuffer.encode { output in
            output.append(littleEndian: clusterID)
            for states in [full, live] { output.append(list: states) { output.append(counted: $0.queue(.inputs)) } }
        }
    }
}

extension LeaderReport {
    /// Nil for another cluster's.
    init?(_ bytes: Bytes, clusterID: UInt64) {
        var input = StoredReader(bytes)
        guard input.integer() == clusterID else { return nil }
        func states() -> [StateName] {
            input.list { StateName.parse(ArraySlice($0.counted()))?.name }.compactMap { $0 }
        }
        self.init(full: states(), live: states())
    }
}

/// The latest ``LeaderReport``: the leader repeats it, and the other nodes let it expire. Confined to the worker's thread.
struct ReportExchange {
    private static let repeatInterval: Int64 = 1000
    private static let timeout: Int64 = 3000

    private(set) var latest = LeaderReport()
    private var due = Int64.max

    /// - Parameters:
    ///   - own: nil unless this node leads.
    ///   - received: the leader's, if one has come.
    /// - Returns: the monotonic time at which to be called again.
    mutating func update(own: LeaderReport?, received: LeaderReport?, _ log: SharedRowLog, now: Int64) -> Int64 {
        if let own {
            guard own != latest || now >= due else { return due }
            latest = own
            due = own.live.isEmpty ? .max : now + Self.repeatInterval
            if log.conditions.contains(.hasPeers) { log.broadcast(stateReport: own.encoded(for: log.clusterID)) }
        } else if let received {
            latest = received
            due = now + Self.timeout
        } else if now >= due {
            latest = LeaderReport()
            due = .max
        }
        return due
    }
}
