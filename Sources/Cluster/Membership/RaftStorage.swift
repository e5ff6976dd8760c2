package import Buffers
package import Consensus
package import Logging
package import Mesh
package import Storage
import Synchronization

/// A node's part of the cluster in `<data_dir>/cluster`: its identity, the replicated log, a replicant's copy of the state.
///
/// What is set aside is renamed to `cluster.<time>` beside it; the newest of these are kept. Calls come one at a time.
package final class RaftStorage: ClusterStorage {
    private struct Opened {
        weak var node: RaftNode?
    }

    private let parent: String
    private let snapshotBytes: Int?
    private let timeouts: ClusterTimeouts
    private let files: any FileOperations
    private let runtime: any Runtime
    private let hasThreads: Bool
    private let logger: Logger
    private let opened = Mutex(Opened())
    /// Held while a file is replaced.
    private let writing = Mutex(())

    /// - Parameters:
    ///   - dataDirectory: is there already.
    ///   - snapshotBytes: of entries, after which a snapshot is taken; nil for the engine's own measure.
    package init(
        dataDirectory: String, snapshotBytes: Int? = nil, timeouts: ClusterTimeouts = .standard,
        files: any FileOperations = SystemFiles(), runtime: any Runtime = SystemRuntime(), hasThreads: Bool = true,
        logger: Logger
    ) {
        parent = dataDirectory
        self.snapshotBytes = snapshotBytes
        self.timeouts = timeouts
        self.files = files
        self.runtime = runtime
        self.hasThreads = hasThreads
        self.logger = logger
    }

    private var folder: String { "\(parent)/cluster" }
    private var joiningFile: String { "\(folder)/joining" }
    private var membersFile: String { "\(folder)/members" }
    private var copyFile: String { "\(folder)/copy" }
    private var exclusionFile: String { "\(folder)/excluded" }
    private var recoveryFile: String { "\(folder)/recovered" }

    private func file(_ marker: ClusterMarker) -> String { "\(folder)/\(marker.rawValue)" }

    /// Gives a directory without an identity all markers. Call it at the start, before ``identity()``.
    package func markIfNew() throws(ClusterStorageError) {
        do throws(ConsensusStartError) {
            guard try NodeIdentity.read(from: folder, files: files) == nil else { return }
        } catch {
            throw ClusterStorageError(error.description)
        }
        try change { () throws(StorageError) in try files.createDirectory(folder) }
        for marker in ClusterMarker.allCases { try write([], to: file(marker)) }
    }

    package var markers: Set<ClusterMarker> { Set(ClusterMarker.allCases.filter { files.exists(file($0)) }) }

    package func remove(_ marker: ClusterMarker) throws(ClusterStorageError) { try delete(file(marker)) }

    package func identity() throws(ClusterStorageError) -> (identity: ClusterIdentity, isNew: Bool) {
        do throws(ConsensusStartError) {
            let known = try NodeIdentity.read(from: folder, files: files)
            let identity = try writing.withLock { _ throws(ConsensusStartError) in
                try NodeIdentity.readOrMake(in: folder, files: files, runtime: runtime)
            }
            let joining = read(joiningFile).map { String(decoding: $0, as: UTF8.self) } ?? ""
            return (
                ClusterIdentity(
                    id: identity.id, clusterID: identity.clusterID, epoch: identity.epoch,
                    joining: joining.split(separator: "\n").map(String.init)), known == nil
            )
        } catch { throw ClusterStorageError(error.description) }
    }

    package func keep(_ identity: ClusterIdentity) throws(ClusterStorageError) {
        // Where it is going comes first: an end in between leaves a node that goes on joining, not one that belongs nowhere.
        if !identity.joining.isEmpty {
            try write(Array(identity.joining.joined(separator: "\n").utf8), to: joiningFile)
        }
        let stored = NodeIdentity(id: identity.id, clusterID: identity.clusterID, epoch: identity.epoch)
        do throws(ConsensusStartError) {
            try writing.withLock { _ throws(ConsensusStartError) in try stored.write(to: folder, files: files) }
        } catch { throw ClusterStorageError(error.description) }
        if identity.joining.isEmpty { try delete(joiningFile) }
    }

    package func open(
        _ identity: ClusterIdentity, name: String, bootstraps: Bool, machine: any StateMachine,
        transport: any RaftTransport
    ) throws(ClusterStorageError) -> any Consensus {
        var configuration = configuration(identity, name)
        configuration.bootstraps = bootstraps
        let node = RaftNode(configuration, machine: machine, log: logger, transport: transport)
        do throws(ConsensusStartError) { try node.start() } catch {
            guard error.kind != .unusable else { throw ClusterStorageError(error.description) }
            throw ClusterStorageError(
                "\(error.description)\nNext: move \(folder) away and restart; the node then starts empty, and can rejoin its cluster "
                    + "with sluice ctl cluster join. If no other core has the rules and settings, restore a backup instead"
            )
        }
        opened.withLock { $0.node = node }
        return node
    }

    /// Runs a turn of the Raft group if one is due. For a node without threads.
    package func poll() { opened.withLock { $0.node }?.poll() }

    private func configuration(_ identity: ClusterIdentity, _ name: String) -> RaftConfiguration {
        var configuration = RaftConfiguration(id: identity.id, name: name, directory: folder)
        (configuration.files, configuration.runtime, configuration.hasThreads) = (files, runtime, hasThreads)
        configuration.electionMilliseconds = UInt32(timeouts.metaElection)
        if let snapshotBytes { configuration.takeSnapshots(afterBytes: snapshotBytes) }
        return configuration
    }

    package func setAside() throws(ClusterStorageError) -> String {
        // What a join has begun may still be given up, for a folder that may be older than any number of such.
        let isJoining = files.exists(joiningFile)
        let place = try renamed()
        guard !isJoining else { return place }
        do {
            try FormerClusters.removeSuperseded(by: String(place.dropFirst(parent.count + 1)), in: parent, files: files)
        } catch {
            logger.warning("Cannot remove a former cluster's directory.", metadata: ["error": "\(error)"])
        }
        return place
    }

    private func renamed() throws(ClusterStorageError) -> String {
        let stamp = UTCTime.text(Int64(runtime.unixSeconds), format: "%Y%m%d-%H%M%S")
        var place = "\(folder).\(stamp)"
        var number = 1
        while files.exists(place) {
            number += 1
            place = "\(folder).\(stamp)-\(number)"
        }
        try change { () throws(StorageError) in try files.renameFile(folder, to: place) }
        return place
    }

    package func bringBack(_ place: String) throws(ClusterStorageError) {
        // What was begun meanwhile is kept as well.
        if files.exists(folder) { _ = try renamed() }
        try change { () throws(StorageError) in try files.renameFile(place, to: folder) }
    }

    package func readMembers() -> [UInt8]? { read(membersFile) }
    package func writeMembers(_ bytes: [UInt8]) throws(ClusterStorageError) { try write(bytes, to: membersFile) }

    package func readExclusion() -> MeshRefusal? { read(exclusionFile)?.first.flatMap { MeshRefusal(rawValue: $0) } }
    package func writeExclusion(_ refusal: MeshRefusal) throws(ClusterStorageError) {
        try write([refusal.rawValue], to: exclusionFile)
    }

    package func readRecovery(epoch: UInt64) -> SessionLogEnd? {
        var reader = MetaReader(read(recoveryFile) ?? [])
        return (try? reader.number()) == epoch ? try? reader.sessionLogEnd() : nil
    }

    package func readCopy() -> [UInt8]? { read(copyFile) }
    package func writeCopy(_ bytes: [UInt8]) throws(ClusterStorageError) { try write(bytes, to: copyFile) }

    /// The members that the node last knew; none where the list is missing or damaged.
    package var lastMembers: [ClusterMember] {
        guard let bytes = readMembers() else { return [] }
        do throws(MetaFormatError) { return try KnownMembers(decoding: bytes).members } catch { return [] }
    }

    package func setName(_ identity: ClusterIdentity, _ name: String) throws(ClusterStorageError) {
        // The log knows it for certain.
        guard try inspect(name: name).members.map(\.id) == [identity.id] else { return }
        let alone = ConsensusMember(id: identity.id, name: name, role: .voter)
        do throws(ConsensusStartError) {
            try RaftDirectory.recover(configuration(identity, name), members: [alone])
        } catch { throw ClusterStorageError(error.description) }
    }

    // MARK: A node that does not run

    /// What this directory's log knows, for choosing which of several survivors is kept.
    package func inspect(name: String) throws(ClusterStorageError) -> (
        identity: ClusterIdentity, term: UInt64, index: UInt64, members: [ConsensusMember]
    ) {
        guard files.exists(folder) else { throw ClusterStorageError("there is no cluster in \(parent)") }
        let (identity, _) = try identity()
        do throws(ConsensusStartError) {
            let inspection = try RaftDirectory.inspect(configuration(identity, name))
            return (identity, inspection.lastTerm, inspection.lastIndex, inspection.members)
        } catch { throw ClusterStorageError(error.description) }
    }

    /// Makes this node the only core there is, under a new epoch, which keeps the others from ever being a cluster of their own.
    /// - Returns: the new epoch.
    package func recover(name: String, sessions: SessionLogEnd) throws(ClusterStorageError) -> UInt64 {
        var (identity, _, _, members) = try inspect(name: name)
        guard var own = members.first(where: { $0.name == name }) else {
            throw ClusterStorageError(
                "\(name) is not a core of this cluster; its cores are \(members.map(\.name).joined(separator: ", "))")
        }
        own.role = .voter
        // The epoch first: a crash in between leaves a node that others refuse, not one that they believe.
        // By the clock, so that another node's recovery has another epoch.
        identity.epoch = max(identity.epoch + 1, runtime.unixSeconds)
        var point = MetaWriter()
        point.number(identity.epoch)
        point.sessionLogEnd(sessions)
        try write(point.bytes, to: recoveryFile)
        try keep(identity)
        do throws(ConsensusStartError) {
            try RaftDirectory.recover(configuration(identity, name), members: [own])
        } catch { throw ClusterStorageError(error.description) }
        try delete(exclusionFile)
        return identity.epoch
    }

    // MARK: Files

    private func change(_ body: () throws(StorageError) -> Void) throws(ClusterStorageError) {
        do { try body() } catch { throw ClusterStorageError("\(error)") }
    }

    private func delete(_ path: String) throws(ClusterStorageError) {
        try change { () throws(StorageError) in try files.removeFile(path) }
    }

    /// - Returns: nil for a file that is missing or cannot be read.
    private func read(_ path: String) -> [UInt8]? { try? files.readFile(path) }

    private func write(_ bytes: [UInt8], to path: String) throws(ClusterStorageError) {
        do throws(StorageError) {
            try writing.withLock { _ throws(StorageError) in try files.replaceFile(path, with: bytes) }
        } catch { throw ClusterStorageError("cannot write \(path): \(error)") }
    }
}
