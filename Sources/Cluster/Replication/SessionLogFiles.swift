package import Buffers
import Consensus
package import Membership
package import Storage

/// The session log of a node that does not run. Every call blocks on files.
package struct SessionLogFiles {
    private let folder: SessionFolder

    package init(
        dataDirectory: String, files: any FileOperations = SystemFiles(), runtime: any Runtime = SystemRuntime()
    ) {
        folder = SessionFolder(
            path: dataDirectory + "/sessions", files: files, durability: .process, hasThreads: false,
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

    /// What a recovery of this core would keep.
    /// - Returns: the end of the log, and whether the store and the Raft log together have all entries up to it.
    package func reach(id: UInt64, name: String) throws -> (end: SessionLogEnd, isComplete: Bool) {
        guard folder.exists(folder.store) else { return (SessionLogEnd(term: 0, sequence: 0, committed: 0), false) }
        let (machine, _) = try folder.openMachine(at: folder.store, durability: .process) { _ in }
        let position = machine.position
        machine.store.close()
        var end = SessionLogEnd(term: 0, sequence: position.sequence, committed: position.sequence)
        guard let last = try lastEntry(id: id, name: name) else { return (end, true) }
        let log = EntryLog(after: nil) {}
        try RaftDirectory.replay(configuration(id: id, name: name), into: log)
        guard let (lineage, start, _) = log.take(maxBytes: 0) else { return (end, position.isReplicated) }
        let isComplete = lineage == position.lineage && position.sequence >= start
        end.term = last.term
        end.sequence = max(log.head, position.sequence)
        // Without a complete store, no other core's data counts as kept.
        return (isComplete ? end : SessionLogEnd(term: 0, sequence: 0, committed: 0), isComplete)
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
