import Glibc
import Logging
import Problems
import Storage
import Synchronization

/// Says in the log and by alarms what a person should know of the store.
///
/// Any thread.
final class StorageAlarms: Sendable {
    /// Timer ticks without a failed read after which its alarm ends. Readers retry more often.
    private static let unreadableTicks = 6

    private struct Damage {
        /// The first ones.
        var places: [String] = []
        var count = 0
        var messages = 0
    }

    private let alarms: AlarmTable
    private let logger: Logger
    private let isFull = Atomic(false)
    private let damage = Mutex(Damage())

    /// The node's stores share one alarm of each kind.
    private final class Shared: Sendable {
        let fullStores = Atomic<Int>(0)
        /// Timer ticks until the alarm of failed reads ends.
        let unreadableTicks = Mutex(0)
    }

    private let shared: Shared

    /// - Parameter other: the alarms of the node's other store.
    init(_ alarms: AlarmTable, _ logger: Logger, beside other: StorageAlarms? = nil) {
        self.alarms = alarms
        self.logger = logger
        shared = other?.shared ?? Shared()
    }

    var isDiskFull: Bool { shared.fullStores.load(ordering: .relaxed) > 0 }

    /// What the start found.
    func tell(_ findings: [Finding]) {
        for finding in findings where !finding.isLoss {
            logger.warning(
                "The store was not shut down cleanly; the incomplete write at the end of the WAL was dropped.",
                metadata: Self.metadata(finding))
        }
        lost(findings.filter(\.isLoss))
    }

    func tell(_ event: StorageEvent) {
        switch event {
        case .diskFull(let free, let needed):
            guard !isFull.exchange(true, ordering: .relaxed), shared.fullStores.add(1, ordering: .relaxed).oldValue == 0
            else { return }
            logger.error(
                "The disk is full; messages that must be persisted are refused until space is available.",
                metadata: ["storage.free": "\(free)", "storage.needed": "\(needed)"])
            alarms.activate(Alarms.storage.diskFull((free: free, needed: needed)))
        case .diskRoom(let free):
            guard endFull() else { return }
            logger.notice(
                "Disk space is available again; messages are persisted.", metadata: ["storage.free": "\(free)"])
        case .closedWhileBlocked(let hasUnwritten):
            if hasUnwritten {
                logger.error("A store was closed while it could not write. Its last records are dropped.")
            }
            _ = endFull()
            alarms.deactivate(Alarms.storage.shortage.id)
        case .shortage(let code):
            let reason = String(cString: strerror(code))
            logger.error(
                "The store cannot write; nothing that must be persisted is acknowledged until it recovers. Raise the open file limit, or give the machine more memory.",
                metadata: ["error": "\(reason)"])
            alarms.activate(Alarms.storage.shortage(reason))
        case .shortageOver:
            logger.notice("The store can write again.")
            alarms.deactivate(Alarms.storage.shortage.id)
        case .found(let finding): lost([finding])
        case .unreadable(let path, let code): readFailed(path, reason: String(cString: strerror(code)))
        case .failed(let error):
            logger.critical(
                "The disk has failed; nothing is persisted or acknowledged until the node restarts.",
                metadata: ["error": "\(error)"])
            alarms.activate(Alarms.storage.failed("\(error)"))
        }
    }

    func tell(damagedRaftLog reason: String) {
        alarms.activate(Alarms.storage.damaged(.raftLog(reason: reason)))
    }

    /// - Returns: whether the alarm has ended.
    private func endFull() -> Bool {
        guard isFull.exchange(false, ordering: .relaxed),
            shared.fullStores.subtract(1, ordering: .relaxed).newValue == 0
        else { return false }
        alarms.deactivate(Alarms.storage.diskFull.id)
        return true
    }

    /// Call it twice a second, for one of the node's stores.
    func timerTick() {
        shared.unreadableTicks.withLock { ticks in
            if ticks == 1 { alarms.deactivate(Alarms.storage.unreadable.id) }
            ticks = max(0, ticks - 1)
        }
    }

    private func readFailed(_ path: String, reason: String) {
        shared.unreadableTicks.withLock { ticks in
            guard exchange(&ticks, with: Self.unreadableTicks) == 0 else { return }
            alarms.activate(Alarms.storage.unreadable((file: path, reason: reason)))
        }
    }

    private func lost(_ findings: [Finding]) {
        guard !findings.isEmpty else { return }
        for finding in findings {
            logger.error("The store is damaged; data was lost.", metadata: Self.metadata(finding))
        }
        let damage = self.damage.withLock { damage in
            for finding in findings {
                damage.count += 1
                damage.messages += finding.messages
                let place = "\(finding.file) at byte \(finding.offset)"
                if damage.places.count < 10, !damage.places.contains(place) { damage.places.append(place) }
            }
            return damage
        }
        alarms.activate(
            Alarms.storage.damaged(.records(places: damage.places, findings: damage.count, messages: damage.messages)))
    }

    private static func metadata(_ finding: Finding) -> Logger.Metadata {
        [
            "storage.file": "\(finding.file)", "storage.offset": "\(finding.offset)",
            "storage.length": "\(finding.length)", "storage.kind": "\(finding.kind)",
        ]
    }
}
