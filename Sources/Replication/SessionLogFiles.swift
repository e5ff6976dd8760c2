package import Buffers
import Consensus
package import Storage

/// The session log of a node that does not run. Every call blocks on files.
package struct SessionLogFiles {
    private let folder: SessionFolder

    package init(
        dataDirectory: String, files: any FileOperations = SystemFiles(), runtime: any Runtime = SystemRuntime()
    ) {
        folder = SessionFolder(
            path: dataDirectory + "/sessions", files: files, durability: .process, hasThreads: true,
            runtime: runtime)
    }

    /// The node is one of several cores.
    package var isReplicated: Bool { !folder.raftLogs.isEmpty }

    /// Nil if the core has no Raft log.
    package func lastEntry(id: UInt64, name: String) throws -> (term: UInt64, index: UInt64)? {
        guard folder.exists(folder.raft(of: id)) else { return nil }
        let found = try RaftDirectory.inspect(configuration(id: id, name: name))
        return (found.lastTerm, found.lastIndex)
    }

    /// Makes the core the only voter.
    package func recover(id: UInt64, name: String) throws {
        guard let last = try lastEntry(id: id, name: name), last.index > 0 else { return }
        try RaftDirectory.recover(
            configuration(id: id, name: name),
            members: [ConsensusMember(id: id, name: name, role: .voter)])
    }

    private func configuration(id: UInt64, name: String) -> RaftConfiguration {
        var configuration = DataGroup.configuration(id: id, name: name, directory: folder.raft(of: id))
        (configuration.files, configuration.runtime) = (folder.files, folder.runtime)
        return configuration
    }
}
