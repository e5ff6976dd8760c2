package import Buffers
import Glibc
package import Storage

/// How one replicated log of a node is run. The defaults suit a group of configuration: small state, quick elections.
package struct RaftConfiguration: Sendable {
    /// From the directory's ``NodeIdentity``.
    package var id: UInt64
    /// The node's name; the other members' transports resolve it.
    package var name: String
    /// Holds the identity, and a folder for each group. Made when it is missing.
    package var directory: String
    /// The log's name: one of several that a node may have.
    package var group = "meta"
    /// Whether a new log begins as a group of this node alone. Without it, it waits until a leader adds it to its group.
    package var bootstraps = false

    package var files: any FileOperations = SystemFiles()
    package var runtime: any Runtime = SystemRuntime()
    /// False in a simulation: the owner calls ``RaftNode/poll()``.
    package var hasThreads = true

    /// An election begins after one to two times this without a leader. It should be about ten heartbeats.
    package var electionMilliseconds: UInt32 = 500
    package var heartbeatMilliseconds: UInt32 = 50

    /// A snapshot is taken when so many entries, and so many bytes, and at least as many as the last one had, were applied.
    package var snapshotEntries: UInt32 = 1024
    package var snapshotBytes = defaultSnapshotBytes
    package static let defaultSnapshotBytes = 8 * 1024 * 1024
    /// What is kept in the log (and in memory) behind a snapshot, so that a follower that was away needs none.
    package var trailingEntries: UInt32 = 1024
    package var trailingBytes = 32 * 1024 * 1024
    /// Of the log's files. As much disk space is reserved for a full disk.
    package var segmentBytes = 8 * 1024 * 1024

    /// Larger commands are refused.
    package var largestCommand = 1024 * 1024
    /// Commands that wait share an entry up to this size; a larger one has its own.
    package var entryBytes = 64 * 1024
    /// Entries handed to the engine and not yet applied. What comes meanwhile waits, and shares the next.
    package var entriesInFlight = 8
    /// Proposals beyond these are refused.
    package var queuedCommands = 16384
    package var queuedBytes = 32 * 1024 * 1024
    /// A leader whose own disk is behind by this many bytes refuses proposals, and transfers its leadership.
    package var unsyncedBytes = 64 * 1024 * 1024

    /// How long after a change the state is written to the cache, at the earliest.
    package var cacheMilliseconds: UInt64 = 1000
    /// False for a machine that stores its state itself.
    package var cachesState = true

    package init(id: UInt64, name: String, directory: String) {
        self.id = id
        self.name = name
        self.directory = directory
    }

    /// Has snapshots taken after so many bytes of entries, small or large, and four times as many kept behind one, but no more than by default.
    package mutating func takeSnapshots(afterBytes bytes: Int) {
        let standard = RaftConfiguration(id: id, name: name, directory: directory)
        snapshotBytes = bytes
        snapshotEntries = UInt32(min(Int(standard.snapshotEntries), max(1, bytes / 8192)))
        trailingBytes = min(standard.trailingBytes, 4 * bytes)
    }

    /// Keeps the log and its snapshots within about a tenth of a small disk.
    /// - Parameter diskBytes: 0 if the size is unknown.
    package mutating func fit(diskBytes: Int) {
        guard diskBytes > 0 else { return }
        let part = max(2 << 20, diskBytes / 64)
        (snapshotBytes, trailingBytes) = (min(snapshotBytes, part), min(trailingBytes, part))
        segmentBytes = min(segmentBytes, part / 2)
        snapshotEntries = UInt32(min(Int(snapshotEntries), part / entryBytes))
    }

    var secondsSince1970: Int64 { runtime.read().wallNanoseconds / 1_000_000_000 }

    package var folder: String { "\(directory)/\(group)" }
    /// The log's segments and its snapshot.
    package var raftFolder: String { "\(folder)/raft" }
    var cacheFile: String { "\(folder)/state" }
    /// Says that this member has had a term. Beside the folder, so that it outlives it.
    var markFile: String { "\(directory)/\(group).member" }
}

/// Why a replicated log cannot be opened.
package struct ConsensusStartError: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// A file is not what was written. The member must not vote: set its directory aside, and join under a new identity.
        case damaged
        /// Entries that were acknowledged here are gone. As ``damaged``.
        case entriesMissing
        /// Anything else: permissions, no room, a wrong option.
        case unusable
    }

    package var kind: Kind
    /// Names the file, and the place in it where it is known.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    package init(_ error: StorageError) {
        guard case .damaged(let finding) = error else {
            self.init(.unusable, error.description)
            return
        }
        let isMissing = finding.kind == .missing
        self.init(
            isMissing ? .entriesMissing : .damaged,
            isMissing ? "\(finding.file) is missing or too short" : error.description)
    }

    static func noThread(_ code: Int32) -> ConsensusStartError {
        ConsensusStartError(.unusable, "cannot create a thread: \(String(cString: strerror(code)))")
    }
}
