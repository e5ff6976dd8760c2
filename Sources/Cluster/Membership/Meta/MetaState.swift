package import Mesh

/// A node that belongs to the cluster.
package struct ClusterMember: Hashable, Sendable {
    package var name: String
    /// That of its data directory.
    package var id: UInt64
    package var role: NodeRole
    /// `host:port` of its mesh listener.
    package var address: String
    /// Seconds since 1970.
    package var joined: UInt64
    package var version: String
    /// The highest that it can do.
    package var featureLevel: UInt32

    package init(
        name: String, id: UInt64, role: NodeRole, address: String, joined: UInt64, version: String, featureLevel: UInt32
    ) {
        self.name = name
        self.id = id
        self.role = role
        self.address = address
        self.joined = joined
        self.version = version
        self.featureLevel = featureLevel
    }

    /// This member at the lowest level at which it could be linked again, unless it has a higher one.
    var withSupportedLevel: ClusterMember {
        var member = self
        member.featureLevel = max(featureLevel, ClusterFeatures.oldestSupported)
        return member
    }
}

/// A node that was removed: a hello with its id is answered "removed".
package struct RemovedMember: Hashable, Sendable {
    package var name: String
    package var id: UInt64
    package var time: UInt64
}

/// What a table is about. Numbers are part of the format.
package enum MetaTableName: UInt8, Sendable, CaseIterable, CustomStringConvertible {
    case users = 1
    case accessRules = 2
    case bans = 3
    case accounts = 4
    case chains = 5
    case secrets = 6

    package var description: String {
        switch self {
        case .users: "users"
        case .accessRules: "access lists"
        case .bans: "bans"
        case .accounts: "API accounts"
        case .chains: "authenticators and sources"
        case .secrets: "secrets"
        }
    }
}

/// What the cluster agrees on, as of one command. A value: whoever has it may keep it.
package struct MetaState: Hashable, Sendable {
    /// 0 until the cluster is founded.
    package var clusterID: UInt64 = 0
    package var clusterName = ""
    /// Goes up when a cluster is recovered from the loss of its majority.
    package var epoch: UInt64 = 0
    package var featureLevel: UInt32 = 0
    /// By name.
    package var members: [String: ClusterMember] = [:]
    /// In the order in which they went.
    package var removed: [RemovedMember] = []
    /// By the member's id.
    package var departures: [UInt64: Departure] = [:]
    /// The oldest first.
    package var recoveries: [RecoveryPoint] = []
    package var rules = RuleGeneration()
    /// Earlier generations, the oldest first.
    package var history: [RuleGeneration] = []
    /// By node, the hash of the rule files that it last proposed; those count as handed in, whatever became of them since.
    package var offers: [String: UInt64] = [:]
    package var blobs: [BlobID: [UInt8]] = [:]
    /// Files of which parts have arrived.
    package var staged: [BlobID: StagedBlob] = [:]
    /// Files that are complete and that no generation has had yet, with the command that completed them.
    package var unused: [BlobID: UInt64] = [:]
    /// By dotted key, its value as YAML.
    package var configuration: [String: String] = [:]
    package var configurationVersion: UInt64 = 0
    package var tables: [MetaTableName: MetaTable] = [:]
    /// The id of the core whose store the session log begins with: 0 until one has claimed it, ``sessionsFounded`` once its
    /// Raft group exists. So the group is founded once. [ADR-0032]
    package var sessionFounder: UInt64 = 0
    package static let sessionsFounded = UInt64.max
    /// How many commands have been applied.
    package var sequence: UInt64 = 0
    /// The index of the last of them in the replicated log.
    package var index: UInt64 = 0
    /// Over all commands: equal on nodes that are equally far.
    package var rollingHash: UInt64 = metaHash([])

    package init() {}

    package func isMember(_ name: String) -> Bool { members[name] != nil }

    /// The ids of the members that joined before this one, the oldest first; all of them if it is not a member.
    package func seniors(of id: UInt64) -> [UInt64] {
        members.values.sorted { ($0.joined, $0.name) < ($1.joined, $1.name) }.prefix { $0.id != id }.map(\.id)
    }

    package func bytes(of file: RuleBundle.File) -> [UInt8]? { blobs[file.blob] }
}

/// A file that comes in parts.
package struct StagedBlob: Hashable, Sendable {
    package var total: UInt32
    package var bytes: [UInt8]
    /// The command that brought the last part.
    package var sequence: UInt64
}

/// What a command changed.
package struct MetaChange: OptionSet, Sendable, Hashable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let rules = MetaChange(rawValue: 1)
    package static let members = MetaChange(rawValue: 2)
    package static let configuration = MetaChange(rawValue: 4)
    package static let tables = MetaChange(rawValue: 8)
    /// All of it may have changed: a snapshot was installed.
    package static let everything: MetaChange = [.rules, .members, .configuration, .tables]
}

/// Bounds of the replicated state. A snapshot has all of it: up to 45 MB, and for each generation and node the list of its rule objects.
package enum MetaLimits {
    /// Bytes of one command, and so of one entry of the log.
    package static let command = 64 * 1024
    /// Bytes of a file in one command.
    package static let blobPart = 48 * 1024
    package static let blob = 1024 * 1024
    package static let blobs = 16 * 1024 * 1024
    package static let staged = 4 * 1024 * 1024
    /// Commands after which parts of a file that nobody used are forgotten.
    package static let stagedLifetime: UInt64 = 512
    package static let files = 512
    package static let objects = 4096
    package static let members = 1024
    /// Members that can be in touch with each other: a node has a place for each of 64 others.
    package static let places = 65
    package static let removed = 256
    package static let recoveries = 16
    package static let history = 20
    /// Keys of commands whose answers are remembered.
    package static let answers = 1024
    package static let configuration = 1024
    package static let settingKey = 256
    /// Bytes of a configuration key's value.
    package static let setting = 16 * 1024
    /// Entries in one command.
    package static let tableChanges = 1024
    package static let tableKey = 1024
    package static let tableValue = 16 * 1024
    package static let tableEntries = 100_000
    /// Of all tables together.
    package static let tableBytes = 8 * 1024 * 1024
}
