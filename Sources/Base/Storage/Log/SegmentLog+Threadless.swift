import Buffers

/// A log without ``LogOptions/hasThreads``: its owner does the writer's work.
extension SegmentLog {
    /// Writes and syncs what is pending, as far as the disk takes it.
    package func runWriter() { if !files.isStalled { runWriterBlocking() } }

    /// Waits for a stalled disk before it takes the role, so that no other caller finds the role taken.
    func runWriterBlocking() {
        assert(!options.hasThreads, "Only one thread has the writer's role.")
        files.waitWhileStalled()
        while takeRoleIfDue() {
            let isDone = runWriterPass()
            guard isDone, monitor.withLock({ !pending.isEmpty }) else { return }
        }
    }

    /// What a thread would wait for.
    func catchUp(syncingThrough sequence: UInt64 = 0) throws(StorageError) {
        monitor.withLock { syncTarget = max(syncTarget, sequence) }
        runWriterBlocking()
        if let failure = monitor.withLock({ failure }) { throw failure }
        guard written >= committed, synced >= sequence else { throw .diskFull }
    }
}
