package import Buffers
package import Logging
package import Membership
import Replication
package import Storage

/// `cluster recover`, on the files of a core that does not run. Every call blocks.
package struct ClusterRecovery {
    package struct Inspection {
        package let term: UInt64
        package let index: UInt64
        package let epoch: UInt64
        package let cores: [String]
        /// Nil if the core has no session log.
        package let sessionLog: (term: UInt64, index: UInt64)?
    }

    private let name: String
    private let directory: String
    private let storage: RaftStorage
    private let sessions: SessionLogFiles

    package init(
        name: String, dataDirectory: String, files: any FileOperations = SystemFiles(),
        runtime: any Runtime = SystemRuntime(), logger: Logger
    ) {
        self.name = name
        directory = dataDirectory
        storage = RaftStorage(dataDirectory: dataDirectory, files: files, runtime: runtime, logger: logger)
        sessions = SessionLogFiles(dataDirectory: dataDirectory, files: files, runtime: runtime)
    }

    package func inspect() throws(ClusterStorageError) -> Inspection {
        let found = try storage.inspect(name: name)
        return Inspection(
            term: found.term, index: found.index, epoch: found.identity.epoch, cores: found.members.map(\.name),
            sessionLog: try withSessionLog { try $0.lastEntry(id: found.identity.id, name: name) })
    }

    /// Makes this core the only one.
    /// - Parameters:
    ///   - discards: whether the core may lack sessions, because it was still copying them.
    ///   - answers: whether a node listens at an address; nil abandons a majority even if it is alive.
    /// - Returns: the new epoch.
    package func keep(discards: Bool = false, answers: ((ClusterAddress) -> Bool)?) throws(ClusterStorageError)
        -> UInt64
    {
        if let answers { try refuseLiving(answers) }
        let found = try storage.inspect(name: name)
        let id = found.identity.id
        let reach = try withSessionLog { try $0.reach(id: id, name: name) }
        // A core that has only begun to join has a store of its own.
        let isJoining = !found.members.contains { $0.id == id && $0.role == .voter } && !sessions.isReplicated
        guard discards || found.members.count == 1 || reach.isComplete && !isJoining else {
            throw ClusterStorageError(
                "\(name) was still copying the sessions from another core, so it lacks acknowledged messages\n"
                    + "Next: recover another core, if one is left; to continue without those messages, add --discard")
        }
        let epoch = try storage.recover(name: name, sessions: reach.end)
        try withSessionLog { try $0.recover(id: id, name: name) }
        return epoch
    }

    private func withSessionLog<T>(_ body: (SessionLogFiles) throws -> T) throws(ClusterStorageError) -> T {
        do { return try body(sessions) } catch {
            throw ClusterStorageError(
                "the session log in \(directory)/sessions cannot be used: \(error)\nNext: recover another core, if one is left"
            )
        }
    }

    /// A recovery excludes the other cores. If those that answer are a majority together with this one, none is needed.
    private func refuseLiving(_ answers: (ClusterAddress) -> Bool) throws(ClusterStorageError) {
        let voters = try storage.inspect(name: name).members.filter { $0.role == .voter }.map(\.name)
        let living = storage.lastMembers.filter {
            $0.name != name && voters.contains($0.name) && ClusterAddress($0.address).map(answers) ?? false
        }
        let own = voters.contains(name) ? 1 : 0
        guard let first = living.first, (living.count + own) * 2 > voters.count else { return }
        throw ClusterStorageError(
            "\(living.map(\.name).joined(separator: ", ")) can be reached (\(first.address)) and would have to join again. Recovery is for "
                + "a cluster whose majority is permanently lost.\nNext: check this node's log output for why it is not linked to them, such as a different "
                + "node.cookie; if they have lost their data, or to abandon them, add --live")
    }
}
