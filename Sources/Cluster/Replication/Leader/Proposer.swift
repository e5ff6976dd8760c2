import Buffers
import Consensus
import DequeModule
import Synchronization

/// Appends a leader's entries to the log in order: through Raft, or directly on a lone node. Confined to the log's turns.
///
/// Entries that are not urgent wait, so that the batches of all nodes share one commit per window. [ADR-0042]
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
    private let time: any TimeSource
    /// Milliseconds.
    private let commitWindow: Int64
    private var lastProposal = Int64.min / 2
    /// Monotonic milliseconds at which `waiting` is due; nil while it is empty.
    private(set) var deadline: Int64?

    init(log: EntryLog, raft: (any Consensus)?, commitWindow: Int64, time: any TimeSource) {
        self.log = log
        self.raft = raft
        self.commitWindow = commitWindow
        self.time = time
    }

    var hasFailed: Bool { progress.hasFailed.load(ordering: .acquiring) }

    func propose(_ entry: [UInt8]) { entry.withUnsafeBytes { propose($0, .immediate) } }

    func propose(_ entry: Bytes, _ urgency: Urgency) {
        guard raft != nil else { return log.append(Array(entry)[...]) }
        EntryLog.split(entry) { waiting.append($0) }
        let due =
            switch urgency {
            case .background: time.now + commitWindow
            // A little less, so that the batches of a single node do not wait twice.
            case .paced: lastProposal + commitWindow - 1
            case .immediate: Int64.min / 2
            }
        deadline = min(due, deadline ?? due)
    }

    /// Proposes the entries that are due. They share a commit.
    func sendWaiting() {
        guard let raft, let deadline, case let now = time.now, deadline <= now else { return }
        lastProposal = now
        raft.runInline { send(to: raft) }
        if waiting.isEmpty { self.deadline = nil }
    }

    private func send(to raft: any Consensus) {
        while !hasFailed, progress.uncommitted.load(ordering: .relaxed) < Self.maxUncommitted,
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
