import Glibc
import Storage

/// Collects what a group has to store, and hands it out as one write at a time: all that a turn adds shares a sync.
struct LogWriter {
    /// Blocking work for another thread or task, which reports ``GroupEvent/logWritten(_:)``.
    struct Write: Sendable {
        fileprivate let wal: RaftWAL
        fileprivate let records: [RaftWAL.Record]
        fileprivate let firstNeededIndex: UInt64
        /// Set until the file that says that this member has had a term is written.
        fileprivate let mark: (path: String, files: any FileOperations)?

        func perform() -> StorageError? {
            do {
                let written = Result { () throws(StorageError) in try wal.write(records) }
                // Also after a write that lacked room.
                try wal.deleteSegments(before: firstNeededIndex)
                try written.get()
                if let (path, files) = mark {
                    try files.replaceFile(path, with: Array("This member has taken part in the group.\n".utf8))
                }
                return nil
            } catch { return error }
        }
    }

    /// What is stored once a write has succeeded.
    private struct Progress {
        var ballot: Ballot
        var lastIndex: UInt64
        var bytes = 0
    }

    private static let retryMilliseconds: Int64 = 100

    private let wal: RaftWAL
    private let configuration: RaftConfiguration
    private var records: [RaftWAL.Record] = []
    private var queued: Progress
    private var running: Progress?
    private var stored: Progress
    private var isMarked: Bool
    private var firstNeededIndex: UInt64 = 0
    private var hasWork: Bool
    /// Set while the disk is full.
    private var retryAt: Int64?
    /// When the running write began.
    private(set) var writingSince: Int64?
    /// When the last write that synced records began and ended.
    private(set) var lastWrite: Range<Int64>?
    private var isSyncing = false

    init(_ wal: RaftWAL, lastIndex: UInt64, _ configuration: RaftConfiguration) {
        self.wal = wal
        self.configuration = configuration
        queued = Progress(ballot: wal.ballot, lastIndex: lastIndex)
        stored = queued
        isMarked = configuration.files.exists(configuration.markFile)
        hasWork = !isMarked && wal.ballot.term > 0
    }

    /// The entries up to this one are synced.
    var storedIndex: UInt64 { stored.lastIndex }
    var isBallotStored: Bool { stored.ballot == queued.ballot }
    /// A leader then takes no more proposals. A follower is sent no more than the core's 32 unacknowledged entries.
    var isFarBehind: Bool { queued.bytes - stored.bytes >= configuration.unsyncedBytes }

    mutating func add(_ ballot: Ballot) {
        guard ballot != queued.ballot else { return }
        assert(ballot.term > queued.ballot.term || queued.ballot.vote == 0, "A member votes once in a term.")
        queued.ballot = ballot
        add(.ballot(ballot))
    }

    mutating func add(_ entry: RaftEntry, at index: UInt64) {
        forget(from: index)
        queued.lastIndex = index
        queued.bytes += entry.data.count
        add(.entry(entry, index: index))
    }

    /// A stored snapshot has replaced all entries.
    mutating func restart(after index: UInt64) {
        queued.lastIndex = index
        running?.lastIndex = index
        stored.lastIndex = index
        add(.restart(at: index + 1))
    }

    /// The entries from `index` on are being replaced, so their earlier writes do not count.
    mutating func forget(from index: UInt64) {
        guard index <= queued.lastIndex else { return }
        queued.lastIndex = index - 1
        stored.lastIndex = min(stored.lastIndex, index - 1)
        if let lastIndex = running?.lastIndex { running?.lastIndex = min(lastIndex, index - 1) }
    }

    mutating func deleteEntries(before index: UInt64) {
        firstNeededIndex = index
        hasWork = true
    }

    private mutating func add(_ record: RaftWAL.Record) {
        records.append(record)
        hasWork = true
    }

    mutating func takeWrite(now: Int64) -> Write? {
        guard now >= deadline else { return nil }
        hasWork = false
        running = queued
        writingSince = now
        isSyncing = !records.isEmpty
        return nextWrite()
    }

    private mutating func nextWrite() -> Write {
        Write(
            wal: wal, records: exchange(&records, with: []), firstNeededIndex: firstNeededIndex,
            mark: isMarked || queued.ballot.term == 0 ? nil : (configuration.markFile, configuration.files))
    }

    /// - Returns: false if the error is permanent. A write that lacked room or descriptors is tried again.
    mutating func finishWrite(_ error: StorageError?, now: Int64) -> Bool {
        guard let finished = running.take() else { preconditionFailure("Only a running write finishes.") }
        if let start = writingSince.take(), isSyncing, error == nil { lastWrite = start..<max(start, now) }
        if let error {
            retryAt = now + Self.retryMilliseconds
            hasWork = true
            return error.isTemporary
        }
        stored = finished
        isMarked = isMarked || finished.ballot.term > 0
        retryAt = nil
        return true
    }

    /// When the next write is due.
    var deadline: Int64 { hasWork && running == nil ? retryAt ?? 0 : .max }

    /// Stores the rest, and closes the files. No write may be running.
    mutating func close() -> StorageError? {
        defer { wal.close() }
        if let error = nextWrite().perform() { return error }
        stored = queued
        return nil
    }
}

extension StorageError {
    /// The disk is full, or the process lacks descriptors or memory.
    var isTemporary: Bool {
        guard case .failed(let operation, _, let code) = self else { return self == .diskFull }
        // After a failed sync the kernel may have dropped the data.
        if code == ENOSPC || code == EDQUOT { return operation != "fdatasync" && operation != "fsync" }
        return [EMFILE, ENFILE, ENOMEM].contains(code)
    }
}
