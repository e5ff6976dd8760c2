package import Buffers
package import Storage

/// Serves a ``SharedRowLog`` on a node that has no session log, because its `durability` is `none`. The store is created
/// when it is first needed, and does not outlive the process. Any thread.
///
/// `@unchecked Sendable`: `opened` is touched under `lock`.
package final class TemporaryLog: RowTransport, @unchecked Sendable {
    package let log = SharedRowLog(signal: WorkSignal())
    private let directory: String
    private let lock = Monitor()
    private var opened: (store: DurableStore, batch: StoreBatch, queues: SharedQueueTable)?

    package init(directory: String) { self.directory = directory }

    /// Blocks the first time.
    package func open() throws(StorageError) {
        try lock.withLock { () throws(StorageError) in
            guard opened == nil else { return }
            try deleteFiles()
            var options = StoreOptions(directory: directory)
            options.log.durability = .none
            let store = try DurableStore.open(options).store
            opened = (store, store.makeBatch(), SharedQueueTable(store))
            log.connect(to: self)
            log.open(store, queues: [])
            log.update(.served, clusterID: 0)
            log.setLeading(true)
        }
    }

    package func close() {
        guard let store = lock.withLock({ opened.take()?.store }) else { return }
        log.connect(to: nil)
        log.close()
        store.close()
    }

    /// Call it twice a second, so that the log takes entries again once the disk has room.
    package func checkDisk() { lock.withLock { if let opened { updateConditions(opened.store) } } }

    package func submit(_ commands: OutputBuffer, completion: RowLog.Completion?) {
        let isCommitted = lock.withLock {
            guard let (store, batch, queues) = opened else { return false }
            defer { updateConditions(store) }
            do throws(StorageError) {
                for command in RowCommand.list(commands.bytes) ?? [] {
                    try queues.apply(command, to: batch) { name throws(StorageError) in
                        try name.withBytes { name throws(StorageError) in
                            try batch.makeQueue(
                                id: store.makeQueueID(), name: name, metadata: Bytes(start: nil, count: 0),
                                isLetIn: true)
                        }
                    }
                }
                try store.commit(batch)
            } catch {
                // The disk has failed, which the conditions report.
                batch.discard()
                return false
            }
            log.appended(to: queues.takeGrown())
            return true
        }
        completion?(isCommitted)
    }

    package func broadcast(report: [UInt8]) {}

    private func updateConditions(_ store: DurableStore) {
        let admission = store.log.admission
        var conditions = SharedRowLog.Conditions.served
        if !admission.isDisjoint(with: [.diskFull, .failed]) { conditions.insert(.refusing) }
        if admission.contains(.backlog) { conditions.insert(.behind) }
        log.update(conditions, clusterID: 0)
    }

    private func deleteFiles() throws(StorageError) {
        let files = SystemFiles()
        for name in files.list(directory) ?? [] where name != "." && name != ".." {
            let code = files.remove(directory + "/" + name)
            guard code >= 0 else {
                throw .failed(operation: "unlink", path: directory + "/" + name, errno: Int32(-code))
            }
        }
    }
}
