import Buffers
import Glibc
import Logging
import Storage
import Synchronization

/// Says in the log and by alarms what a person should know of the store.
///
/// Any thread.
final class StorageAlarms: Sendable {
    /// While what has to be stored is refused for want of room.
    static let full = "disk_full"
    /// While nothing can be written for want of open files or memory.
    static let shortage = "storage_shortage"
    /// From an error of the disk until the node starts again.
    static let failed = "storage_failed"
    /// From when it was found until the node starts again, or until an operator has seen it.
    static let damaged = "storage_damaged"

    /// While reads fail.
    static let unreadable = "storage_unreadable"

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
            alarms.activate(
                Self.full, details: ["free": .integer(free), "needed": .integer(needed)],
                message:
                    "the disk is full: new persistent sessions and messages that must be persisted are refused until \(needed) bytes are free"
            )
        case .diskRoom(let free):
            guard endFull() else { return }
            logger.notice(
                "Disk space is available again; messages are persisted.", metadata: ["storage.free": "\(free)"])
        case .closedWhileBlocked(let hasUnwritten):
            if hasUnwritten {
                logger.error("A store was closed while it could not write. Its last records are dropped.")
            }
            _ = endFull()
            alarms.deactivate(Self.shortage)
        case .shortage(let code):
            let reason = String(cString: strerror(code))
            logger.error(
                "The store cannot write; nothing that must be persisted is acknowledged until it recovers. Raise the open file limit, or give the machine more memory.",
                metadata: ["error": "\(reason)"])
            alarms.activate(
                Self.shortage, details: ["reason": .text(reason)],
                message: "nothing that must be persisted is acknowledged: \(reason)")
        case .shortageOver:
            logger.notice("The store can write again.")
            alarms.deactivate(Self.shortage)
        case .found(let finding): lost([finding])
        case .unreadable(let path, let code): readFailed(path, reason: String(cString: strerror(code)))
        case .failed(let error):
            logger.critical(
                "The disk has failed; nothing is persisted or acknowledged until the node restarts.",
                metadata: ["error": "\(error)"])
            alarms.activate(
                Self.failed, details: ["reason": .text("\(error)")],
                message: "nothing is persisted or acknowledged until the node restarts: \(error)")
        }
    }

    func tell(damagedRaftLog reason: String) {
        alarms.activate(
            Self.damaged, details: ["reason": .text(reason)], message: "the Raft log of sessions is damaged: \(reason)")
    }

    /// - Returns: whether the alarm has ended.
    private func endFull() -> Bool {
        guard isFull.exchange(false, ordering: .relaxed),
            shared.fullStores.subtract(1, ordering: .relaxed).newValue == 0
        else { return false }
        alarms.deactivate(Self.full)
        return true
    }

    /// Call it twice a second, for one of the node's stores.
    func timerTick() {
        shared.unreadableTicks.withLock { ticks in
            if ticks == 1 { alarms.deactivate(Self.unreadable) }
            ticks = max(0, ticks - 1)
        }
    }

    private func readFailed(_ path: String, reason: String) {
        shared.unreadableTicks.withLock { ticks in
            guard exchange(&ticks, with: Self.unreadableTicks) == 0 else { return }
            alarms.activate(
                Self.unreadable, details: ["file": .text(path), "reason": .text(reason)],
                message: "cannot read \(path): \(reason). Its messages stay queued, and the read is retried."
                    + " Next: check the disk")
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
        var message = "the store is damaged and data was lost: \(damage.places[0])"
        if damage.places.count > 1 { message += " and elsewhere" }
        if damage.messages > 0 {
            message += "; at least \(damage.messages.counting("queued message is", "queued messages are")) affected"
        }
        alarms.activate(
            Self.damaged,
            details: [
                "places": .list(damage.places), "findings": .integer(damage.count),
                "messages": .integer(damage.messages),
            ], message: message)
    }

    private static func metadata(_ finding: Finding) -> Logger.Metadata {
        [
            "storage.file": "\(finding.file)", "storage.offset": "\(finding.offset)",
            "storage.length": "\(finding.length)", "storage.kind": "\(finding.kind)",
        ]
    }
}
