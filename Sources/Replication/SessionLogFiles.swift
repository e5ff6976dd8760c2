import Buffers
import Consensus
import Storage

/// The session log of a node that does not run. Every call blocks on files.
package struct SessionLogFiles {
    private let folder: SessionFolder

    package init(dataDirectory: String) {
        folder = SessionFolder(
            path: dataDirectory + "/sessions", files: SystemFiles(), durability: .process, hasThreads: true,
            runtime: SystemRuntime())
    }

    /// The node is one of several cores.
    package var isReplicated: Bool { !folder.raftLogs.isEmpty }

    /// Nil if the core has no Raft log.
    package func lastEntry(id: UInt64, name: String) throws -> (term: UInt64, index: UInt64)? {
        guard folder.exists(folder.raft(of: id)) else { return nil }
        let found = try RaftDirectory.inspect(
            DataGroup.configuration(id: id, name: name, directory: folder.raft(of: id)))
        return (found.lastTerm, found.lastIndex)
    }

    /// Makes the core the only voter.
    package func recover(id: UInt64, name: String) throws {
        guard let last = try lastEntry(id: id, name: name), last.index > 0 else { return }
        try RaftDirectory.recover(
            DataGroup.configuration(id: id, name: name, directory: folder.raft(of: id)),
            members: [ConsensusMember(id: id, name: name, role: .voter)])
    }
}
