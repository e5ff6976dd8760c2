import Consensus
import Logging
import Synchronization

/// This core's member of the Raft group `data`, whose members follow the cluster's cores. Confined to the log's thread.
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
        // Heartbeats share their stream and their disk with the entries.
        (configuration.electionMilliseconds, configuration.heartbeatMilliseconds) = (700, 70)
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

    /// The cores that vote by a committed change. A wiped core's former self has its name, but is not among them.
    func voters(among cores: [ConsensusMember]) -> [String] {
        if !pending.isChanging.load(ordering: .acquiring) { committedMembers = raft.status.members }
        return committedMembers.filter { member in member.role == .voter && cores.contains { $0.id == member.id } }.map(
            \.name)
    }

    /// Makes one step towards the cluster's cores. A new core votes once it has the sessions and the retained messages.
    func reconcile(with cores: [ConsensusMember], isCurrent: (_ name: String) -> Bool) {
        let members = raft.status.members
        if let gone = members.first(where: { member in !cores.contains { $0.id == member.id } }) {
            return change(gone.id == memberID ? .transfer(to: nil) : .remove(id: gone.id))
        }
        for core in cores {
            switch members.first(where: { $0.id == core.id })?.role {
            case nil: return change(.add(id: core.id, name: core.name))
            case .spare: return change(.assign(id: core.id, role: .standby))
            case .standby where core.role == .voter && isCurrent(core.name):
                return change(.assign(id: core.id, role: .voter))
            case .standby, .voter: break
            }
        }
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
