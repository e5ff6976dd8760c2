import Consensus
import DequeModule
import Synchronization

/// Appends a leader's entries to the log in order: through Raft, or directly on a lone node. Confined to the log's thread.
final class Proposer {
    /// Bytes that Raft has not committed. Heartbeats queue behind them.
    private static let maxUncommitted = 2 << 20
    /// Committed bytes that the machine has not applied.
    private static let maxUnapplied = 16 << 20

    private final class Progress: Sendable {
        let uncommitted = Atomic<Int>(0)
        let hasFailed = Atomic<Bool>(false)
    }

    private let log: EntryLog
    private let raft: (any Consensus)?
    private let progress = Progress()
    /// Bounded by what the nodes may have unconfirmed.
    private var waiting: Deque<[UInt8]> = []

    init(log: EntryLog, raft: (any Consensus)?) { (self.log, self.raft) = (log, raft) }

    var hasFailed: Bool { progress.hasFailed.load(ordering: .acquiring) }
    var isWaiting: Bool { !waiting.isEmpty }

    func propose(_ entry: [UInt8]) {
        guard raft != nil else { return log.append(entry) }
        EntryLog.split(entry) { waiting.append($0) }
        sendWaiting()
    }

    func sendWaiting() {
        while let raft, !waiting.isEmpty, !hasFailed,
            progress.uncommitted.load(ordering: .relaxed) < Self.maxUncommitted,
            log.untakenBytes < Self.maxUnapplied, let command = waiting.popFirst()
        {
            let size = command.count
            progress.uncommitted.add(size, ordering: .relaxed)
            raft.propose(command) { [progress] result in
                progress.uncommitted.subtract(size, ordering: .relaxed)
                if case .failure = result { progress.hasFailed.store(true, ordering: .releasing) }
            }
        }
    }
}
