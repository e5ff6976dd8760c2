import Buffers
import Glibc

/// The writer's role: one thread at a time takes what is pending and writes it. Mostly the log's own thread; a producer
/// may do it itself with ``writeNow()`` when nothing else is being written.
extension SegmentLog {
    private static let retryMilliseconds: Int64 = 100
    /// Milliseconds for which ``Durability/process`` leaves written records unsynced.
    private static let syncInterval: Int64 = 1000

    func writerLoop() {
        while waitForWork() { if !runWriterPass() { restBeforeRetry() } }
    }

    /// Does the work of the role that the caller has taken, and releases it.
    /// - Returns: false if a write has to be tried again.
    func runWriterPass() -> Bool {
        let code = writeWork()
        let isDone = code == 0 || handle(code)
        if isDone, needsSync { syncAll() }
        release()
        return isDone
    }

    /// Takes the role if there is something to do, without waiting.
    func takeRoleIfDue() -> Bool {
        monitor.withLock {
            guard !isWriting, failure == nil, !pending.isEmpty || !work.isEmpty || syncTarget > synced || reserve.isFull
            else { return false }
            takeRole()
            return true
        }
    }

    private func restBeforeRetry() {
        monitor.withLock {
            if !isStopping { monitor.wait(milliseconds: Self.retryMilliseconds) }
        }
    }

    /// Takes the role, as soon as there is something to do.
    /// - Returns: false when the log is closed and all is done.
    private func waitForWork() -> Bool {
        monitor.withLock {
            while true {
                if let deadline = syncDeadline, deadline <= MonotonicClock.milliseconds {
                    (syncTarget, syncDeadline) = (max(syncTarget, written), nil)
                }
                if !isWriting {
                    if failure != nil {
                        if isStopping { return false }
                    } else if !pending.isEmpty || !work.isEmpty || syncTarget > synced {
                        break
                    } else if isStopping {
                        return false
                    } else if reserve.isFull {
                        // A producer may have taken the role meanwhile.
                        monitor.wait(milliseconds: DiskReserve.recheckMilliseconds)
                        if !isWriting, failure == nil { break }
                        continue
                    }
                }
                deferral.beginWait()
                if deferral.isPolling {
                    monitor.wait(milliseconds: WriteDeferral.interval)
                } else if let syncDeadline {
                    monitor.wait(milliseconds: max(0, syncDeadline - MonotonicClock.milliseconds))
                } else {
                    monitor.wait()
                }
                deferral.endWait()
            }
            takeRole()
            return true
        }
    }

    /// Under the monitor.
    private func takeRole() {
        isWriting = true
        if work.isEmpty {
            swap(&work, &pending)
            workIndex = 0
        }
    }

    private func release() {
        monitor.withLock {
            if workIndex == work.count { recycle() }
            isWriting = false
            // A producer that wrote by itself must not wake the writer's thread for nothing.
            let isWork = !pending.isEmpty || !work.isEmpty || syncTarget > synced || reserve.isFull
            let schedulesSync = syncDeadline == nil && durability == .process && synced < written
            if schedulesSync { syncDeadline = MonotonicClock.milliseconds + Self.syncInterval }
            if isWork || schedulesSync || blocked > 0 || isStopping || failure != nil { monitor.wakeAll() }
        }
        notifyWaiters()
    }

    /// Under the monitor: gives the written buffers back.
    private func recycle() {
        for item in work {
            pendingBytes -= item.buffer.tail
            item.buffer.removeAll()
            if spares.count < 16, item.buffer.capacity <= 1 << 20 { spares.append(item.buffer) }
        }
        work.removeAll(keepingCapacity: true)
        workIndex = 0
        guard pendingBytes <= options.pendingBytes / 2 else { return }
        clear(.backlog)
        isHalfFull.store(false, ordering: .relaxed)
    }

    /// Writes what is pending on the calling thread, if nobody else is writing: for a producer that would otherwise
    /// wake the writer thread for one small batch and be woken by it in turn. One `pwritev`, no sync; on anything but
    /// success the writer thread goes on with it.
    ///
    /// - Returns: whether all that this thread appended before is written now.
    package func writeNow() -> Bool {
        let took = monitor.withLock { () -> Bool in
            guard !isWriting, failure == nil, work.isEmpty, !pending.isEmpty, durability != .fsync else {
                if !isWriting, !pending.isEmpty { monitor.wakeAll() }
                return false
            }
            deferral.noteProducerWrite(now: MonotonicClock.milliseconds)
            takeRole()
            return true
        }
        guard took else { return false }
        let isDone = writeWork() == 0
        release()
        return isDone
    }

    private func notifyWaiters() {
        let (waiters, failed) = monitor.withLock { () -> ([LogWaiter], Bool) in (self.waiters, failure != nil) }
        let watermark = acknowledgeable
        for waiter in waiters { waiter.notify(watermark, failed: failed) }
    }

    /// Writes ``work``, and is called again to go on where it stopped.
    /// - Returns: 0 when all is written; else the errno.
    private func writeWork() -> Int32 {
        if reserve.isDue { reserve.check(log: self) }
        while workIndex < work.count {
            let segment = work[workIndex].segment
            // The segment before is whole on the disk before this one is there at all: what a loss of power tears is then the newest
            // one's tail.
            if segment.descriptor < 0, options.durability == .fsync, !syncAll() { return EIO }
            let opened = open(segment)
            if opened != 0 { return opened }
            let count = writeRun(in: segment)
            if count < 0 {
                if count == -Int(EINTR) { continue }
                return Int32(-count)
            }
            if count == 0 { return EIO }
            reserve.written(count)
            finish(count, in: segment)
        }
        reserve.succeeded(log: self)
        endShortage()
        return 0
    }

    private func open(_ segment: Segment) -> Int32 {
        guard segment.descriptor < 0 else { return 0 }
        let descriptor = files.open(segment.path, flags: O_RDWR | O_CREAT | O_EXCL)
        guard descriptor >= 0 else { return -descriptor }
        segment.descriptor = descriptor
        isDirectoryDirty = true
        return 0
    }

    private func writeRun(in segment: Segment) -> Int {
        let limit = 64
        return withUnsafeTemporaryAllocation(of: iovec.self, capacity: limit) { vectors in
            var count = 0
            var index = workIndex
            while index < work.count, count < limit, work[index].segment === segment {
                let bytes = work[index].buffer.bytes
                vectors.initializeElement(
                    at: count,
                    to: iovec(iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress), iov_len: bytes.count))
                count += 1
                index += 1
            }
            let first = work[workIndex]
            guard let base = vectors.baseAddress else { return 0 }
            return files.write(segment.descriptor, base, count: count, at: first.offset + first.buffer.head)
        }
    }

    /// Counts written bytes off ``work``; a buffer's head moves so that a short write is continued behind it.
    private func finish(_ count: Int, in segment: Segment) {
        var left = count
        while left > 0 {
            let item = work[workIndex]
            let part = min(left, item.buffer.count)
            // Not `consume`, which would forget how much it was.
            item.buffer.head += part
            left -= part
            guard item.buffer.isEmpty else { break }
            segment.written.store(item.offset + item.buffer.tail, ordering: .releasing)
            if item.offset == 0 { noteHeader(of: segment) }
            workIndex += 1
            if workIndex == work.count || left == 0 { advanceWritten(item.lastSequence) }
        }
        if dirty.last !== segment { dirty.append(segment) }
    }

    /// The segment is there: the next start is to miss it when it is gone. With `fsync` it is not there before the next sync.
    private func noteHeader(of segment: Segment) {
        unlisted.append(segment.number)
        if options.durability != .fsync { _ = listSegments(isSynced: false) }
    }

    private func listSegments(isSynced: Bool) -> Bool {
        guard !unlisted.isEmpty else { return true }
        defer { unlisted.removeAll(keepingCapacity: true) }
        return segmentList.add(unlisted, isSynced: isSynced)
    }

    private var needsSync: Bool {
        guard synced < written else { return false }
        if durability == .fsync { return true }
        return monitor.withLock { syncTarget > synced }
    }

    /// Syncs all that was written. A failure is final: the kernel may have dropped the pages.
    /// - Returns: whether it worked.
    @discardableResult
    private func syncAll() -> Bool {
        // The kernel tells of pages that it could not write once: the next sync works, and they are lost all the same.
        guard monitor.withLock({ failure == nil }) else { return false }
        let target = written
        for segment in dirty {
            let code = files.sync(segment.descriptor)
            if code < 0 {
                fail("fdatasync", segment.path, Int32(-code))
                return false
            }
        }
        dirty.removeAll(keepingCapacity: true)
        if isDirectoryDirty {
            var code = files.syncDirectory(options.directory)
            while isPassing(Int32(-code)) {
                usleep(UInt32(Self.retryMilliseconds) * 1000)
                code = files.syncDirectory(options.directory)
            }
            if code < 0 {
                fail("fsync", options.directory, Int32(-code))
                return false
            }
            isDirectoryDirty = false
            endShortage()
        }
        guard listSegments(isSynced: true) else {
            fail("fdatasync", options.directory + "/lock", EIO)
            return false
        }
        advanceSynced(target)
        return true
    }

    /// Whether something else than the disk is missing, which others will give back; says so once.
    private func isPassing(_ code: Int32) -> Bool {
        guard [EMFILE, ENFILE, ENOMEM, ENOBUFS].contains(code), !monitor.withLock({ isStopping }) else { return false }
        if !isShort { options.onEvent(.shortage(errno: code)) }
        isShort = true
        return true
    }

    private func endShortage() {
        guard isShort else { return }
        isShort = false
        options.onEvent(.shortageOver)
    }

    /// - Returns: whether the role can go on as if all was written.
    private func handle(_ code: Int32) -> Bool {
        if isPassing(code) { return false }
        guard code == ENOSPC || code == EDQUOT else {
            fail("write", workIndex < work.count ? work[workIndex].segment.path : options.directory, code)
            return true
        }
        let hadBallast = reserve.exhausted(log: self)
        if !hadBallast, monitor.withLock({ isStopping }) {
            fail("write", options.directory, code, isReported: false)
            return true
        }
        return false
    }

    func fail(_ operation: String, _ path: String, _ code: Int32, isReported: Bool = true) {
        let error = StorageError.failed(operation: operation, path: path, errno: code)
        let isFirst = monitor.withLock { () -> Bool in
            guard failure == nil else { return false }
            failure = error
            work.removeAll()
            workIndex = 0
            pending.removeAll()
            pendingBytes = 0
            set(.failed)
            monitor.wakeAll()
            return true
        }
        if isFirst, isReported { options.onEvent(.failed(error)) }
    }
}
