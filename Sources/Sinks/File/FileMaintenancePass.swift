internal import Buffers
internal import Glibc

/// One round over a sink's files: deletes by age, compresses, then deletes by size, which thus counts compressed sizes.
struct FileMaintenancePass {
    private let settings: FileSettings
    private let path: FilePath
    private let isCancelled: () -> Bool
    private let now = Int64(time(nil))
    /// The first failure of each step.
    private(set) var failures: [FileEvent] = []
    /// Whether a dated file is in its grace period.
    private(set) var hasPostponedFiles = false
    private(set) var listingNanoseconds: Int64 = 0

    init(settings: FileSettings, path: FilePath, isCancelled: @escaping () -> Bool) {
        self.settings = settings
        self.path = path
        self.isCancelled = isCancelled
    }

    mutating func run() {
        let base: OpenDirectory
        do throws(FileError) { base = try OpenDirectory(path: path.directory) } catch {
            // The writer creates the directory.
            if error.number != ENOENT { failures.append(.listingFailed(error.text)) }
            return
        }
        var retention = FileRetention(settings: settings, path: path, base: base, now: now)
        var files = retention.enforceMaxAge(list(base))
        if deleteLeftovers(files, base) { files = list(base) }
        if settings.compression != .none {
            if rotateEndedPeriods(files, base) { files = list(base) }
            if compress(files, base), settings.maxBytes != nil { files = list(base) }
        }
        guard !isCancelled() else { return }
        retention.enforceMaxBytes(files)
        if let error = retention.errors.first { failures.append(.retentionFailed(error.text)) }
    }

    private mutating func list(_ base: OpenDirectory) -> [StoredFile] {
        let start = MonotonicClock.nanoseconds
        let inventory = FileInventory(path.matcher, below: base)
        listingNanoseconds += MonotonicClock.nanoseconds - start
        if let event = inventory.errors.first.map({ FileEvent.listingFailed($0.text) }), !failures.contains(event) {
            failures.append(event)
        }
        return inventory.files
    }

    private mutating func deleteLeftovers(_ files: [StoredFile], _ base: OpenDirectory) -> Bool {
        forEach(files.filter { $0.kind == .temporary }) { file throws(FileError) in
            try file.withLock(below: base) { directory, _ throws(FileError) in try directory.delete(file.name) }
        }
    }

    private mutating func rotateEndedPeriods(_ files: [StoredFile], _ base: OpenDirectory) -> Bool {
        let ended = files.filter {
            $0.kind == .appendable && $0.status.st_size > 0
                && path.matcher.hasPeriodEnded($0.path, at: now, usesLocalTime: settings.usesLocalTime)
        }
        let due = ended.filter { !(0..<FileMaintenanceLoop.gracePeriod).contains($0.age(at: now)) }
        hasPostponedFiles = due.count < ended.count
        return forEach(due) { [now] file throws(FileError) in
            try file.withLock(below: base) { directory, _ throws(FileError) in
                try FileRotation.rename(file.name, in: directory.descriptor, at: now)
            }
        }
    }

    private mutating func compress(_ files: [StoredFile], _ base: OpenDirectory) -> Bool {
        let compressor = FileCompressor(format: settings.compression, isCancelled: isCancelled)
        return forEach(files.filter { $0.kind == .rotated }) { file throws(FileError) in
            try compressor.compress(file, below: base)
        }
    }

    /// Runs a step of compression on each file; one file's failure does not stop the others.
    /// - Returns: whether there was any file.
    private mutating func forEach(_ files: [StoredFile], _ step: (StoredFile) throws(FileError) -> Void) -> Bool {
        var firstError: FileError?
        for file in files {
            if isCancelled() { break }
            do throws(FileError) { try step(file) } catch { firstError = firstError ?? error }
        }
        if let firstError { failures.append(.compressionFailed(firstError.text)) }
        return !files.isEmpty
    }
}
