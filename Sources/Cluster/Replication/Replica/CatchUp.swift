import Logging
import Storage

/// Copies stores between cores: fetches one for an outdated replica, and serves the others. Confined to the log's thread.
final class CatchUp {
    private static let maxUploads = 4
    /// Milliseconds between attempts.
    private static let retryInterval: Int64 = 300
    /// Milliseconds after a whole copy, before the next one.
    private static let recopyInterval: Int64 = 1000

    private let folder: SessionFolder
    private let cluster: MeshCluster
    private let logger: Logger
    private var download: (transfer: StoreTransfer, source: String)?
    private var uploads: [StoreTransfer] = []
    private var attempts = 0
    private var nextAttempt: Int64 = 0

    init(_ folder: SessionFolder, cluster: MeshCluster, logger: Logger) {
        self.folder = folder
        self.cluster = cluster
        self.logger = logger
    }

    func serve(_ request: StoreRequest, from replica: SessionReplica?) {
        guard let replica, replica.isCurrent, uploads.count < Self.maxUploads else { return request.refuse() }
        uploads.append(request.send(StoreCopy(of: replica.machine.store)))
    }

    /// - Parameter sources: the other cores, the leader first.
    func advance(_ replica: SessionReplica, sources: [String], now: Int64) throws(StorageError) {
        uploads.removeAll { upload in
            guard upload.outcome != nil else { return false }
            upload.cancel()
            return true
        }
        if let (transfer, source) = download {
            if transfer.wantsRoom {
                defer { transfer.resume() }
                if replica.needsCopy { try replica.deleteOutdatedStore() }
            }
            guard let outcome = transfer.outcome else { return }
            transfer.cancel()
            (download, nextAttempt) = (nil, now + Self.retryInterval)
            do throws(StorageError) {
                let copy = try outcome.get()
                nextAttempt = now + Self.recopyInterval
                if let copy, replica.needsCopy { try replica.adopt(copy) }
            } catch {
                // Every core is asked in turn, so most attempts say nothing new.
                logger.log(
                    level: attempts % 100 == 10 ? .warning : .debug, "Cannot copy the session store; retrying.",
                    metadata: ["cluster.node": "\(source)", "error": "\(error)"])
            }
            return try folder.remove(folder.copy)
        }
        guard replica.needsCopy else { return attempts = 0 }
        guard now >= nextAttempt, !sources.isEmpty else { return }
        let source = sources[attempts % sources.count]
        if attempts == 0 {
            logger.notice("Copying the session store from another core.", metadata: ["cluster.node": "\(source)"])
        }
        (attempts, nextAttempt) = (attempts + 1, now + Self.retryInterval)
        try folder.remove(folder.copy)
        try folder.make(folder.copy)
        download = (cluster.fetchStore(from: source, into: folder), source)
    }

    func cancel() {
        for transfer in uploads + [download?.transfer].compactMap(\.self) { transfer.cancel() }
        (uploads, download) = ([], nil)
    }
}
