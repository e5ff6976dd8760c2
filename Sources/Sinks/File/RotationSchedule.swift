internal import Buffers
internal import Glibc

/// Decides when a sink's files are rotated or closed. Confined to the sink's thread.
struct RotationSchedule {
    private let settings: FileSettings
    private let path: FilePath
    /// Files that were closed in the period ``closedPeriod`` of `rotate.every`. One beyond the limit is rotated at its next row.
    private var closed: Set<String> = []
    private var closedPeriod: Int64?
    /// Closed files whose period has ended.
    private var due: Set<String> = []
    private static let maxClosedFiles = 100_000

    init(_ settings: FileSettings, _ path: FilePath) {
        self.settings = settings
        self.path = path
    }

    /// Seconds since 1970.
    var now: Int64 { Int64(time(nil)) }

    /// Whether time alone can make a file due.
    var needsTimer: Bool { settings.rotateEvery != nil || closesIdleFiles }

    var hasDueFiles: Bool { !due.isEmpty }

    /// Compression and retention skip open files.
    private var closesIdleFiles: Bool { settings.needsMaintenance && path.constant == nil }

    /// The number of the `rotate.every` period that a time is in.
    func period(of seconds: Int64) -> Int64 {
        guard let every = settings.rotateEvery else { return 0 }
        let offset = settings.usesLocalTime ? Int64(FileRenderer.localOffset(seconds)) : 0
        return (seconds + offset) / max(1, every.nanoseconds / 1_000_000_000)
    }

    /// Whether the file must be rotated before it gets a line of this length.
    func mustRotate(_ file: OpenFile, adding count: Int) -> Bool {
        guard !file.isEmpty else { return false }
        if let limit = settings.rotateSize, file.size + file.buffer.count + count > limit { return true }
        return settings.rotateEvery != nil && file.period != period(of: now)
    }

    /// Whether the timer rotates the file. A file whose date has passed is finished already and keeps its name.
    func isDue(_ file: OpenFile) -> Bool {
        !file.isEmpty && file.period != period(of: now) && !hasDatePassed(file.path)
    }

    /// Whether the file is to be closed, so that compression and retention can have it.
    /// - Parameter monotonic: nanoseconds.
    func isIdle(_ file: OpenFile, at monotonic: Int64) -> Bool {
        let seconds = (monotonic - file.lastWrite) / 1_000_000_000
        guard closesIdleFiles, seconds >= FileMaintenanceLoop.gracePeriod else { return false }
        return seconds >= min(60, settings.maxAge?.components.seconds ?? .max) || hasDatePassed(file.path)
    }

    /// Remembers a file that is closed without rotation, for the timer.
    mutating func noteClosed(_ file: OpenFile) {
        guard settings.rotateEvery != nil, closed.count + due.count < Self.maxClosedFiles else { return }
        closed.insert(file.path)
        if closedPeriod == nil { closedPeriod = period(of: now) }
    }

    /// The path of the next closed file whose period may have ended.
    mutating func nextClosedFile() -> String? {
        if due.isEmpty, let closedPeriod, closedPeriod != period(of: now) {
            (due, closed) = (closed.filter { !hasDatePassed($0) }, [])
            self.closedPeriod = nil
        }
        return due.popFirst()
    }

    private func hasDatePassed(_ name: String) -> Bool {
        path.matcher.hasPeriodEnded(name, at: now, usesLocalTime: settings.usesLocalTime)
    }
}
