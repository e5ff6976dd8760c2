import Buffers
import Glibc

/// Watches the free space, and keeps a part of the disk in a file of its own so that removals find room when another
/// process has filled the rest. Belongs to whoever holds the writer's role.
struct DiskReserve {
    static let recheckMilliseconds: Int64 = 250
    static let fileName = "reserve"

    private let directory: String
    private let files: any FileOperations
    /// Half of the configured reserve: the size of the file, and the free space below which content is refused.
    private let half: Int
    private let checkEvery: Int
    /// Milliseconds between checks of a full disk.
    private let checkInterval: Int64
    private var descriptor: Int32 = -1
    private var isHeld = false
    private var writtenSinceCheck = 0
    private var checkedAt: Int64 = 0
    private(set) var isFull = false
    /// A write found no room, and none has worked since. That counts more than the free space that the system tells of, which knows
    /// neither quotas nor how many files there may be.
    private var isRefused = false

    init(options: LogOptions, files: any FileOperations) {
        directory = options.directory
        self.files = files
        half = options.reserveBytes / 2
        checkEvery = max(1, half / 8)
        checkInterval = options.hasThreads ? 50 : 0
    }

    mutating func prepare(log: SegmentLog) {
        guard half > 0 else { return }
        descriptor = files.open(directory + "/" + Self.fileName, flags: O_RDWR | O_CREAT)
        isHeld = descriptor >= 0 && files.size(descriptor) >= half
        if !isHeld, files.freeBytes(directory) >= 2 * half { allocate() }
        check(log: log)
    }

    /// - Returns: false when there is no room for it, whatever the system says is free.
    @discardableResult
    private mutating func allocate() -> Bool {
        guard descriptor >= 0 else { return true }
        let code = files.allocate(descriptor, size: half)
        isHeld = code == 0
        if !isHeld { _ = files.truncate(descriptor, to: 0) }
        return code != -Int(ENOSPC) && code != -Int(EDQUOT)
    }

    mutating func written(_ bytes: Int) { writtenSinceCheck += bytes }

    /// Whether it is time to look at the disk again: a call each so many bytes, and while it is full.
    var isDue: Bool {
        guard half > 0 else { return false }
        return writtenSinceCheck >= checkEvery || (isFull && MonotonicClock.milliseconds - checkedAt >= checkInterval)
    }

    mutating func check(log: SegmentLog) {
        guard half > 0 else { return }
        writtenSinceCheck = 0
        checkedAt = MonotonicClock.milliseconds
        let free = files.freeBytes(directory)
        guard free >= 0 else { return }
        if !isFull, free < half { become(full: true, free: free, log) }
        guard isFull, !isRefused, free >= needed else { return }
        if !isHeld, !allocate() { return }
        become(full: false, free: free, log)
    }

    /// Free bytes at which content is taken again: with those that the file has given back.
    private var needed: Int { half + half / 2 + (isHeld ? 0 : half) }

    /// Everything was written. Without a reserve that is the only sign of room.
    mutating func succeeded(log: SegmentLog) {
        isRefused = false
        if half == 0, isFull { become(full: false, free: max(0, files.freeBytes(directory)), log) }
    }

    /// A write found no room.
    /// - Returns: whether the file gave some back.
    mutating func exhausted(log: SegmentLog) -> Bool {
        let hadRoom = isHeld
        isRefused = true
        if isHeld { _ = files.truncate(descriptor, to: 0) }
        isHeld = false
        if !isFull { become(full: true, free: max(0, files.freeBytes(directory)), log) }
        return hadRoom
    }

    private mutating func become(full: Bool, free: Int, _ log: SegmentLog) {
        isFull = full
        if full { log.set(.diskFull) } else { log.clear(.diskFull) }
        log.options.onEvent(full ? .diskFull(free: free, needed: needed) : .diskRoom(free: free))
    }

    mutating func close() {
        if descriptor >= 0 { files.close(descriptor) }
        descriptor = -1
    }
}
