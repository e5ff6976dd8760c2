import Consensus
import Logging
import Membership
import Synchronization

/// This core's member of the Raft group `data`, whose members follow the ``MembershipPlan``. Confined to the log's thread.
final class DataGroup {
    /// Milliseconds between attempts to give the leadership away.
    private static let transferInterval: Int64 = 2000

    private final class Pending: Sendable {
        let isChanging = Atomic<Bool>(false)
    }

    let raft: any Consensus
    let memberID: UInt64
    private let pending = Pending()
    private var committedMembers: [ConsensusMember] = []
    private var nextTransfer: Int64 = 0
    private var transfers = 0
    private let logger: Logger

    static func configuration(id: UInt64, name: String, directory: String) -> RaftConfiguration {
        var configuration = RaftConfiguration(id: id, name: name, directory: directory)
        configuration.group = "data"
        configuration.cachesState = false
        configuration.heartbeatMilliseconds = 70
        (configuration.snapshotEntries, configuration.snapshotBytes) = (64, 32 << 20)
        (configuration.trailingEntries, configuration.trailingBytes) = (65_536, 32 << 20)
        (configuration.entriesInFlight, configuration.entryBytes) = (2, 512 << 10)
        configuration.queuedCommands = .max
        return configuration
    }

    /// - Parameter wake: called when the member's role or term has changed.
    init(
        _ configuration: RaftConfiguration, log: EntryLog, cluster: MeshCluster, logger: Logger,
        wake: @escaping @Sendable () -> Void
    ) throws(ConsensusStartError) {
        memberID = configuration.id
        self.logger = logger
        let last = Mutex((ConsensusStatus.State.unavailable, UInt64(0)))
        raft = try cluster.startMember(configuration, machine: log) { status in
            let role = (status.state, status.term)
            if last.withLock({ exchange(&$0, with: role) != role }) { wake() }
        }
    }

    /// As of the last committed change. Only the leader knows that.
    var membership: GroupMembership {
        if !isChanging { committedMembers = raft.status.members }
        return GroupMembership(members: committedMembers, leaderID: memberID)
    }

    private var isChanging: Bool { pending.isChanging.load(ordering: .acquiring) }

    /// Takes this group's next step, if there is one. [ADR-0047]
    /// - Parameter plan: evaluated only while no change is under way.
    func reconcile(_ plan: @autoclosure () -> MembershipPlan, now: Int64) {
        guard !isChanging, case .change(_, let step) = plan().next(for: .sessions) else { return }
        if case .transfer = step {
            // Writes wait during an attempt.
            guard now >= nextTransfer else { return }
            nextTransfer = now + Self.transferInterval
        }
        change(step)
    }

    /// Gives the leadership to one of the voters for which `isFit` holds, each in turn.
    /// - Returns: whether there is one.
    @discardableResult
    func resign(now: Int64, to isFit: (_ name: String) -> Bool) -> Bool {
        let heirs = raft.status.members.filter { $0.role == .voter && $0.id != memberID && isFit($0.name) }
        guard !heirs.isEmpty, now >= nextTransfer else { return !heirs.isEmpty }
        (nextTransfer, transfers) = (now + Self.transferInterval, transfers + 1)
        change(.transfer(to: heirs[transfers % heirs.count].id))
        return true
    }

    private func change(_ change: MembershipChange) {
        guard !pending.isChanging.exchange(true, ordering: .acquiringAndReleasing) else { return }
        raft.change(change) { [pending, logger] result in
            if case .failure(let error) = result {
                logger.debug("A membership change of the session log failed.", metadata: ["error": "\(error)"])
            }
            pending.isChanging.store(false, ordering: .releasing)
        }
    }
}
