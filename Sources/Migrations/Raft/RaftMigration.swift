package import Consensus
import Storage

/// Converts the Raft directory of releases 0.1 to 0.3.
///
/// The new directory is written and synced under a temporary name. Renaming the old one then commits the conversion: until
/// that step the old log counts, and after it no earlier release can start. So a crash at any point leaves one whole log.
package struct RaftMigration {
    private let configuration: RaftConfiguration
    private var files: any FileOperations { configuration.files }

    private var libuvFolder: String { configuration.folder + "/log" }
    private var newFolder: String { configuration.raftFolder + ".new" }
    private var oldFolder: String { libuvFolder + ".old" }

    package init(_ configuration: RaftConfiguration) { self.configuration = configuration }

    /// The conversion is committed once the member has a log in the current format.
    private var isCommitted: Bool { files.exists(configuration.raftFolder) || files.exists(oldFolder) }

    /// Converts the logs of the cluster and of its sessions. The caller holds the data directory's lock.
    package static func run(dataDirectory: String) throws(ConsensusStartError) {
        let sessions = dataDirectory + "/sessions"
        let members = (SystemFiles().list(sessions) ?? []).filter { $0.hasPrefix("raft-") }
        for (directory, group) in [(dataDirectory + "/cluster", "meta")]
            + members.map({ ("\(sessions)/\($0)", "data") })
        {
            // A log's files hold neither the member's id nor its name.
            var configuration = RaftConfiguration(id: 0, name: "", directory: directory)
            configuration.group = group
            do { try RaftMigration(configuration).run() } catch {
                guard error.kind != .unusable else { throw error }
                throw ConsensusStartError(
                    error.kind,
                    "\(error)\nNext: if the other cores have a quorum, move \(dataDirectory) away, start the node and "
                        + "join it again; otherwise restore a backup")
            }
        }
    }

    package func run() throws(ConsensusStartError) {
        if files.exists(libuvFolder) {
            let member = try LibuvDirectory(libuvFolder, files: files).read()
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
        try converting { () throws(StorageError) in try delete(libuvFolder) }
    }

    private func commit(_ member: StoredMember) throws(ConsensusStartError) {
        // A node that refuses to start keeps its old files.
        try member.checkNothingIsMissing(cache: StoredMember.readCache(configuration), configuration)
        try converting { () throws(StorageError) in
            try delete(newFolder)
            try member.create(in: newFolder, configuration)
            try rename(libuvFolder, to: oldFolder)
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

    private func delete(_ folder: String) throws(StorageError) {
        guard files.exists(folder) else { return }
        for path in (files.list(folder) ?? []).map({ "\(folder)/\($0)" }) + [folder] {
            try files.check(files.remove(path), "unlink", path)
        }
    }
}
