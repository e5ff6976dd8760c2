import Glibc

/// Applies one archive's retention to a node's disk, again and again. Confined to one thread.
package final class RetentionRun {
    /// The files that one pass has deleted for one cause.
    package struct Deleted {
        package var files = 0
        package var bytes = 0
        /// The time of the newest row, in milliseconds since 1970.
        package var latest = Int64.min
        /// Those that had not been uploaded, although the archive uploads.
        package var notUploaded = 0
    }

    package struct Outcome {
        package var deleted: [ArchiveRetention.Cause: Deleted] = [:]
        /// Whether free space was below the floor, so that files had to go early, if there were any.
        package var wasShortOfSpace = false
    }

    /// How far the stored time may fall behind.
    private static let saveInterval: Int64 = 600_000

    private let archive: String
    private let store: ArchiveStore
    private let policy: ArchiveRetention
    private let upload: UploadTarget?
    private let directory: String
    private var state: ArchiveState
    private var saved: ArchiveState?
    private var clock: RetentionClock?
    /// Learns of each file before it can be deleted, and of each deletion.
    package var coverage: CoverageBook?

    /// - Parameter upload: nil if the archive does not upload.
    package init(archive: String, store: ArchiveStore, policy: ArchiveRetention, copies: Int?, upload: UploadTarget?)
        throws(ArchiveError)
    {
        self.archive = archive
        self.store = store
        self.policy = policy
        self.upload = upload
        directory = store.directory(of: archive)
        state = try ArchiveState(in: directory)
        state.configuredCopies = copies
    }

    /// - Parameters: milliseconds of both clocks.
    package func apply(wall: Int64, monotonic: Int64) throws(ArchiveError) -> Outcome {
        let files = try (store.own.files() + store.copies.files()).filter { $0.file.name.archive == archive }
        let now = trustedTime(wall: wall, monotonic: monotonic, files)
        // After a start, `now` is behind for an hour, and a limit of size can delete later rows.
        let present = max(wall, clock?.lastTrusted ?? wall)
        state.limitDeletions(to: present)
        coverage?.note(files.map(\.entry))
        var outcome = Outcome()
        var due = policy.due(files, origins: store.origins, now: now)
        if upload != nil {
            // The uploader takes only finished files.
            for deletion in due where deletion.cause != .origin && deletion.listed.file.form == .partial {
                try ArchiveFinisher.finish(deletion.listed.file)
            }
            due.removeAll { $0.cause != .origin && !isUploaded($0.listed) }
        }
        for deletion in due { note(deletion, present: present) }
        // On a full disk, deleting makes the room for the state.
        let saving = Result { () throws(ArchiveError) in try save() }
        for deletion in due { try delete(deletion, &outcome) }
        let gone = Set(due.map(\.listed.file.path))
        for listed in policy.byDispensability(files.filter { !gone.contains($0.file.path) }, now: now) {
            guard try isShortOfSpace() else { break }
            outcome.wasShortOfSpace = true
            note(.init(listed: listed, cause: .minFree), present: present)
            try delete(.init(listed: listed, cause: .minFree), &outcome)
        }
        if try isShortOfSpace() { outcome.wasShortOfSpace = true }
        if case .failure(let error) = saving, error.code != ENOSPC { throw error }
        try save()
        return outcome
    }

    package func isShortOfSpace() throws(ArchiveError) -> Bool { try policy.isShortOfSpace(directory) }

    private func trustedTime(wall: Int64, monotonic: Int64, _ files: [ListedFile]) -> Int64 {
        let known = state.trustedTime > 0 ? state.trustedTime : files.map(\.entry.latest).max() ?? wall
        var clock = clock ?? RetentionClock(trusted: known, monotonic: monotonic)
        let now = clock.read(wall: wall, monotonic: monotonic)
        if abs(clock.lastTrusted - state.trustedTime) >= Self.saveInterval { state.trustedTime = clock.lastTrusted }
        self.clock = clock
        return now
    }

    /// For the next run, after an edit or a restart.
    package func end() throws(ArchiveError) {
        if let clock { state.trustedTime = clock.lastTrusted }
        try save()
    }

    private func isUploaded(_ listed: ListedFile) -> Bool { upload.map { listed.uploads.contains($0.marker) } ?? false }

    private func note(_ deletion: ArchiveRetention.Deletion, present: Int64) {
        let entry = deletion.listed.entry
        let time = min(entry.latest, present)
        if !entry.isCopy, deletion.cause != .minFree {
            state.expiredFrom = min(state.expiredFrom, entry.name.start)
            state.expiredUntil = max(state.expiredUntil, time)
        }
        if let upload, isUploaded(deletion.listed) {
            if exchange(&state.place, with: upload.place) != upload.place { state.movedUntil = state.offloadedUntil }
            state.offloads += 1
            state.offloadedUntil = max(state.offloadedUntil, time)
        } else if deletion.cause != .origin, store.origins?.listed.contains(entry.name) != true {
            state.deletedUntil = max(state.deletedUntil, time)
            coverage?.noteExpiry(of: entry, by: deletion.cause.rawValue, until: time)
        }
    }

    private func save() throws(ArchiveError) {
        // Its keeper retries, and reports the error.
        try? coverage?.save()
        guard state != saved else { return }
        try state.save(in: directory)
        saved = state
    }

    private func delete(_ deletion: ArchiveRetention.Deletion, _ outcome: inout Outcome) throws(ArchiveError) {
        try deletion.listed.file.delete()
        var deleted = outcome.deleted[deletion.cause] ?? Deleted()
        deleted.files += 1
        deleted.bytes += deletion.listed.entry.bytes
        deleted.latest = max(deleted.latest, deletion.listed.entry.latest)
        if upload != nil, !deletion.listed.entry.isCopy, !isUploaded(deletion.listed) { deleted.notUploaded += 1 }
        outcome.deleted[deletion.cause] = deleted
    }
}

extension ArchiveRetention {
    /// - Parameter bytes: about to be written.
    package func isShortOfSpace(_ directory: String, after bytes: Int = 0) throws(ArchiveError) -> Bool {
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { throw ArchiveError(failedTo: "stat \(directory)") }
        let free = Double(status.f_bavail) * Double(status.f_frsize) - Double(bytes)
        let size = Double(status.f_blocks) * Double(status.f_frsize)
        return free < minFreeBytes.map(Double.init) ?? min(max(size / 20, Double(32 << 20)), Double(1 << 30))
    }
}
