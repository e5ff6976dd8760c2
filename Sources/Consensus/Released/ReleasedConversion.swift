import Buffers
import Storage

/// Converts the Raft directory of releases 0.1 to 0.3.
///
/// The new directory is written and synced under a temporary name. Renaming it is the one step that commits the conversion,
/// and the old files are deleted only after it. So a crash at any point leaves one whole log.
struct ReleasedConversion {
    private let configuration: RaftConfiguration
    private var files: any FileOperations { configuration.files }

    init(_ configuration: RaftConfiguration) { self.configuration = configuration }

    func run() throws(ConsensusStartError) {
        guard files.exists(configuration.releasedFolder) else { return }
        var member: StoredMember?
        if !files.exists(configuration.raftFolder) {
            member = try ReleasedDirectory(configuration.releasedFolder, files: files).read()
            // A node that refuses to start keeps its old files.
            try member?.checkNothingIsMissing(cache: StoredMember.readCache(configuration), configuration)
        }
        do throws(StorageError) {
            if let member { try write(member) }
            try files.syncParent(of: configuration.raftFolder)
            try delete(configuration.releasedFolder)
        } catch {
            throw ConsensusStartError(.unusable, "cannot convert the Raft log in \(configuration.folder): \(error)")
        }
    }

    private func write(_ member: StoredMember) throws(StorageError) {
        let folder = configuration.raftFolder + ".new"
        try delete(folder)
        try files.makeDirectories(folder)
        if var snapshot = member.snapshot {
            snapshot.time = configuration.secondsSince1970
            try snapshot.write(in: folder, files: files)
        }
        var empty = RaftLog()
        let wal = try RaftWAL(folder: folder, configuration, into: &empty)
        do {
            defer { wal.close() }
            let log = member.log
            let entries = (log.firstIndex..<log.lastIndex + 1).map { RaftWAL.Record.entry(log[$0], index: $0) }
            try wal.write([.ballot(member.ballot), .restart(at: log.firstIndex)] + entries)
        }
        try files.check(files.rename(folder, to: configuration.raftFolder), "rename", folder)
    }

    private func delete(_ folder: String) throws(StorageError) {
        guard files.exists(folder) else { return }
        for path in (files.list(folder) ?? []).map({ "\(folder)/\($0)" }) + [folder] {
            try files.check(files.remove(path), "unlink", path)
        }
    }
}
