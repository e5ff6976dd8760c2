import Buffers
import Storage

/// Converts the Raft directory of releases 0.1 to 0.3.
///
/// The new directory is written and synced under a temporary name. Renaming the old one then commits the conversion: until
/// that step the old log counts, and after it no earlier release can start. So a crash at any point leaves one whole log.
struct ReleasedConversion {
    private let configuration: RaftConfiguration
    private var files: any FileOperations { configuration.files }

    private var newFolder: String { configuration.raftFolder + ".new" }
    private var oldFolder: String { configuration.releasedFolder + ".old" }

    init(_ configuration: RaftConfiguration) { self.configuration = configuration }

    /// Whether the member has a log in the current format.
    var isCommitted: Bool { files.exists(configuration.raftFolder) || files.exists(oldFolder) }

    func run() throws(ConsensusStartError) {
        if files.exists(configuration.releasedFolder) {
            let member = try ReleasedDirectory(configuration.releasedFolder, files: files).read()
            if isCommitted { try deleteEmpty(member) } else { try commit(member) }
        }
        guard files.exists(oldFolder) else { return }
        try converting { () throws(StorageError) in
            try files.syncParent(of: oldFolder)
            if files.exists(newFolder) { try rename(newFolder, to: configuration.raftFolder) }
            try delete(oldFolder)
        }
    }

    /// An earlier release leaves an empty directory when it refuses to start.
    private func deleteEmpty(_ member: StoredMember) throws(ConsensusStartError) {
        guard member.log.lastIndex == 0 else {
            throw ConsensusStartError(
                .unusable,
                "\(configuration.folder) has two Raft logs: log of an earlier release, and raft. "
                    + "Restore a backup into an empty data directory, not over an existing one")
        }
        try converting { () throws(StorageError) in try delete(configuration.releasedFolder) }
    }

    private func commit(_ member: StoredMember) throws(ConsensusStartError) {
        // A node that refuses to start keeps its old files.
        try member.checkNothingIsMissing(cache: StoredMember.readCache(configuration), configuration)
        try converting { () throws(StorageError) in
            try write(member, to: newFolder)
            try rename(configuration.releasedFolder, to: oldFolder)
        }
    }

    private func converting(_ body: () throws(StorageError) -> Void) throws(ConsensusStartError) {
        do { try body() } catch {
            throw ConsensusStartError(.unusable, "cannot convert the Raft log in \(configuration.folder): \(error)")
        }
    }

    private func rename(_ path: String, to newPath: String) throws(StorageError) {
        try files.check(files.rename(path, to: newPath), "rename", path)
        try files.syncParent(of: newPath)
    }

    private func write(_ member: StoredMember, to folder: String) throws(StorageError) {
        try delete(folder)
        try files.makeDirectories(folder)
        if var snapshot = member.snapshot {
            snapshot.time = configuration.secondsSince1970
            try snapshot.write(in: folder, files: files)
        }
        var empty = RaftLog()
        let wal = try RaftWAL(folder: folder, configuration, into: &empty)
        defer { wal.close() }
        let log = member.log
        let entries = (log.firstIndex..<log.lastIndex + 1).map { RaftWAL.Record.entry(log[$0], index: $0) }
        try wal.write([.ballot(member.ballot), .restart(at: log.firstIndex)] + entries)
    }

    private func delete(_ folder: String) throws(StorageError) {
        guard files.exists(folder) else { return }
        for path in (files.list(folder) ?? []).map({ "\(folder)/\($0)" }) + [folder] {
            try files.check(files.remove(path), "unlink", path)
        }
    }
}
