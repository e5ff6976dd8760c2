import Buffers
import Logging
import RowQueue
import Sessions
import Storage

/// This node's machine and store: applies the committed entries, and replaces the store by another core's when the log
/// does not continue it. Confined to the log's turns. [ADR-0032]
final class SessionReplica {
    /// Bytes of entries in one round.
    private static let roundBytes = 1 << 20
    /// The store is synced after so many bytes of entries, or milliseconds.
    private static let syncInterval: (bytes: Int, time: Int64) = (4 << 20, 1000)

    /// Damaged copies in a row, after which the damage counts as the source's.
    private static let maxDamagedCopies = 3

    private(set) var machine: SessionMachine
    /// Why it has stopped for good.
    private(set) var failure: String?
    /// The store has lost data.
    private var isDamaged = false
    private var isClosed = false
    let health = StoreHealth()
    private var damagedCopies = 0
    /// Set from when the store is found to be outdated until a copy has caught up.
    private var spool: EntrySpool?
    /// The spool continues the store.
    private var hasCopy = false
    /// Nil until the log has been seen to continue the store, or not to.
    private var lineage: UInt64?
    private var syncedAt: Int64 = 0
    private var sync: (any BackgroundTask)?

    private let folder: SessionFolder
    private unowned let delegate: any SessionLogDelegate
    private let rows: SharedRowLog
    private var sharesRows = false
    private let waiter: LogWaiter
    private let logger: Logger

    init(
        _ folder: SessionFolder, delegate: any SessionLogDelegate, rows: SharedRowLog, waiter: LogWaiter, logger: Logger
    )
        throws(StorageError)
    {
        (self.folder, self.waiter, self.logger) = (folder, waiter, logger)
        self.delegate = delegate
        self.rows = rows
        (machine, isDamaged) = try Self.open(folder, delegate, waiter, health)
    }

    private static func open(
        _ folder: SessionFolder, _ delegate: any SessionLogDelegate, _ waiter: LogWaiter, _ health: StoreHealth
    ) throws(StorageError) -> (SessionMachine, isDamaged: Bool) {
        let (machine, findings) = try folder.openMachine(at: folder.store, durability: folder.durability) {
            [unowned delegate] event in
            health.record(event)
            delegate.report(event)
        }
        health.reset()
        delegate.report(findings)
        machine.mergeRetained = { [unowned delegate] in delegate.mergeRetained($0) }
        machine.store.log.register(waiter)
        // The next snapshot hides the loss from later starts.
        if findings.contains(where: \.isLoss) {
            do throws(StorageError) { try folder.markDamaged() } catch {
                machine.store.close()
                throw error
            }
        }
        return (machine, folder.exists(folder.damageMarker))
    }

    func close() {
        guard !exchange(&isClosed, with: true) else { return }
        shareRows()
        machine.store.close()
        sync.take()?.wait()
    }

    /// Opens the store that has taken the place of a closed one. After a failure it can be called again.
    func reopen() throws(StorageError) {
        guard isClosed else { return }
        (machine, isDamaged) = try Self.open(folder, delegate, waiter, health)
        isClosed = false
    }

    /// Lets the row queues read the store for as long as it is current, and tells them of new rows. Follows each commit.
    func shareRows() {
        let grown = machine.takeGrownRowQueues()
        let isReadable = isCurrent && !isClosed
        if exchange(&sharesRows, with: isReadable) == isReadable {
            if isReadable, !grown.isEmpty { rows.appended(to: grown) }
        } else if isReadable {
            rows.open(machine.store, queues: machine.rowQueues)
        } else {
            rows.close()
        }
    }

    /// The log is known to continue the store.
    var isCurrent: Bool { lineage != nil && spool == nil && failure == nil }
    var needsCopy: Bool { spool != nil && !hasCopy && failure == nil }
    /// Entries of the spool can be applied at once.
    var isCatchingUp: Bool { hasCopy && failure == nil && isWritable }
    /// The WAL keeps up, so that applying more does not only fill the memory.
    var isWritable: Bool { !machine.store.log.admission.contains(.backlog) }

    /// Follows another log from here on.
    func restart() { (lineage, spool, hasCopy) = (nil, nil, false) }

    /// Has the store replaced by another core's.
    func markDamaged() {
        guard isCurrent else { return }
        logger.error("The session store is damaged or unreadable; copying it from another core.")
        (isDamaged, lineage) = (true, nil)
        do throws(StorageError) { try folder.markDamaged() } catch { fail("\(error)") }
    }

    /// No other core has a better store.
    func acceptDamage() throws(StorageError) {
        if isDamaged { try folder.remove(folder.damageMarker) }
        isDamaged = false
    }

    /// Changes the store's mark, and syncs it.
    func setReplicated(_ isReplicated: Bool) throws(StorageError) {
        machine.setReplicated(isReplicated)
        try machine.store.log.sync(through: machine.commit())
    }

    /// Moves the store away, and continues with an empty one.
    func replaceStore(movingTo place: String) throws(StorageError) {
        close()
        try folder.move(folder.store, to: place)
        try reopen()
    }

    /// Makes room for a copy. The replica is then as outdated as a new core's, also after a crash.
    func deleteOutdatedStore() throws(StorageError) {
        assert(needsCopy, "A current store is never deleted.")
        guard machine.position.sequence > 0 else { return }
        logger.warning("The copy of the session store does not fit beside the outdated one; deleting that first.")
        close()
        isDamaged = true
        try folder.remove(folder.store)
        try reopen()
    }

    /// Continues with the store that has arrived in ``SessionFolder/copy``, if it is intact and the log continues it.
    /// The own store is deleted only once the copy is open in its place.
    func adopt(_ copy: StoreTransfer.Checked) throws(StorageError) {
        guard let spool, let lineage else { return assertionFailure("Only an outdated replica fetches a copy.") }
        let (position, findings) = (copy.position, copy.findings)
        guard position.lineage == lineage, position.sequence >= spool.start else { return }
        if findings.contains(where: \.isLoss) {
            damagedCopies += 1
            guard damagedCopies >= Self.maxDamagedCopies else { return }
            logger.error("The other cores' session stores are damaged too. This core continues with their sessions.")
            delegate.report(findings)
        }
        damagedCopies = 0
        close()
        // If a read fails, the replica stays outdated and fetches another copy.
        isDamaged = true
        do throws(StorageError) {
            try folder.move(folder.store, to: folder.replaced)
            try folder.move(folder.copy, to: folder.store)
        } catch { return fail("\(error)") }
        try reopen()
        try folder.remove(folder.replaced)
        try acceptDamage()
        hasCopy = continues(lineage, after: spool.start)
    }

    func fail(_ reason: String) {
        guard failure == nil else { return }
        failure = reason
        logger.critical("The session store has stopped on this node.", metadata: ["reason": "\(reason)"])
    }

    // MARK: Applying

    /// Applies and commits one round of entries.
    /// - Parameter isInline: applies only a few batches, and does not write them. For a current replica of a Raft log.
    /// - Returns: the WAL's sequence number, or nil if nothing was applied.
    func advance(_ log: EntryLog, isInline: Bool = false) -> UInt64? {
        guard failure == nil, isWritable || needsCopy,
            let (lineage, after, entries) = log.take(
                maxBytes: Self.roundBytes, inlineAfter: isInline ? machine.position.sequence : nil)
        else { return nil }
        self.lineage = lineage
        machine.setWritesCommits(!isInline)
        do throws(SessionMachine.Failure) {
            if spool == nil, continues(lineage, after: after) { return try apply(entries, after: after) }
            let spooled: (after: UInt64, entries: [EntryLog.Entry])
            do throws(StorageError) { spooled = try exchangeWithSpool(entries, after: after) } catch {
                // As on a full disk. The next entries begin another spool, and so another copy.
                (spool, hasCopy, self.lineage) = (nil, false, nil)
                return nil
            }
            log.release(through: .max)
            return try apply(spooled.entries, after: spooled.after)
        } catch {
            switch error {
            case .storage(let error): fail("\(error)")
            case .unknownEntry: fail("entry \(machine.position.sequence + 1) of the session log needs a newer version")
            }
            return nil
        }
    }

    private func continues(_ lineage: UInt64, after sequence: UInt64) -> Bool {
        !isDamaged && machine.position.lineage == lineage && machine.position.sequence >= sequence
    }

    /// - Returns: the entries that can be applied.
    private func exchangeWithSpool(
        _ entries: [EntryLog.Entry], after: UInt64
    ) throws(StorageError) -> (after: UInt64, entries: [EntryLog.Entry]) {
        if spool.map({ after > $0.end }) ?? true {
            (spool, hasCopy) = (try EntrySpool(path: folder.spool, files: folder.files, after: after), false)
        }
        guard let spool else { return (after, []) }
        assert(after <= spool.end, "The entries continue the spool without a gap.")
        try spool.append(Array(entries.dropFirst(Int(spool.end - after))))
        guard hasCopy else { return (after, []) }
        let next = (spool.start, try spool.take(maxBytes: 4 * Self.roundBytes))
        if spool.isEmpty {
            (self.spool, hasCopy) = (nil, false)
            logger.notice("The session store has caught up.")
        }
        return next
    }

    private func apply(_ entries: [EntryLog.Entry], after: UInt64) throws(SessionMachine.Failure) -> UInt64? {
        let (before, oversized) = (machine.position.sequence, machine.oversizedCommands)
        assert(entries.isEmpty || after <= before, "The entries continue the store without a gap.")
        assert(entries.isEmpty || !isDamaged, "A damaged store applies nothing.")
        for (index, entry) in entries.enumerated() {
            try entry.withUnsafeBytes { bytes in
                Result { () throws(SessionMachine.Failure) in
                    if after + UInt64(index) < before {
                        machine.replayRetained(bytes)
                    } else {
                        try machine.apply(bytes)
                    }
                }
            }.get()
        }
        if machine.oversizedCommands > oversized {
            logger.error("A message or row larger than 256 MB was dropped from the session log.")
        }
        guard machine.position.sequence != before else { return nil }
        do throws(StorageError) { return try machine.commit() } catch { throw .storage(error) }
    }

    /// Syncs the store and the retained messages in the background, and then lets Raft forget those entries.
    func syncIfDue(_ log: EntryLog, now: Int64) {
        let bytes = log.takenBytes
        guard isCurrent, bytes > 0, bytes >= Self.syncInterval.bytes || now - syncedAt >= Self.syncInterval.time,
            sync?.isFinished ?? true
        else { return }
        syncedAt = now
        let (wal, sequence, delegate) = (machine.store.log, machine.position.sequence, delegate)
        let target = wal.committed
        sync = folder.runtime.run("session-sync") {
            // The stores report their own failures. The entries then stay in the Raft log.
            guard (try? wal.sync(through: target)) != nil, (try? delegate.syncRetained()) != nil else { return }
            log.release(through: sequence)
        }
    }
}
