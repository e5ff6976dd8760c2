package import Access
package import JSONTree

/// What `sluice doctor` learns about one node: from the node, or from its files if it does not answer.
package struct DoctorFacts: ControlMessage {
    package var node: String
    package var diagnostics: [Diagnostic] = []
    /// Nil if the configuration cannot be loaded.
    package var installation: Installation?
    /// Nil unless the node itself has answered.
    package var activity: Activity?
    /// Its part of a support bundle, if that was asked for. See ``SupportData``.
    package var support: JSONValue?

    /// An error or a warning of a loader.
    package struct Diagnostic: ControlMessage {
        package enum Origin: String, ControlMessage, CaseIterable { case configuration, access, rules }

        package var origin: Origin
        package var isError: Bool
        /// It concerns a variable or a file that the node's process may have, although this one has not.
        package var isUncertain = false
        /// Nil for access files, like the next.
        package var code: String?
        /// `file:line`.
        package var place: String?
        package var message: String
        package var hint: String?
    }

    /// What follows from the configuration, the rules and the host. Sizes are in bytes.
    package struct Installation: ControlMessage {
        package var listeners: [Listener]
        /// Whether any access rule can deny; nil if only the running node can tell.
        package var restrictsAccess: Bool?
        package var identityWarnings: [IdentityWarning]
        /// A node of version 0.5.0 does not report them.
        package var accessGaps: [AccessGap]?
        /// The dashboard's address without TLS.
        package var plainDashboard: String?
        package var isDashboardBehindProxy: Bool
        /// Nil without a cluster.
        package var links: Links?
        /// By configuration key, all addresses that the node listens on.
        package var addresses: [String: String]
        package var certificates: [Certificate]
        package var openSecrets: [OpenSecret]
        /// The absolute paths of the configuration, and of the secrets, certificates and access files that it names.
        package var files: [String]
        package var maxFiles: Int?
        package var dataDirectory: String
        /// Nil if it cannot be read, like the next.
        package var diskFree: Int?
        package var diskTotal: Int?
        /// The queues may grow by this much under `queues.disk_budget`. It is 0 if that key is not set.
        package var bufferGrowth: Int
        /// The same for the archives that have `max_bytes`; nil if their files cannot be listed.
        package var archiveGrowth: Int?
    }

    package struct Listener: ControlMessage {
        package var id: String
        package var address: String
        package var isLoopback: Bool
        package var isEncrypted: Bool
        package var isBehindProxy: Bool
        /// It believes the client address that any peer claims.
        package var trustsAllProxies: Bool
        package var requiresCertificate: Bool
        package var login: ListenerLogin.State
        package var reason: ListenerLogin.Reason
        /// Whether one of its authenticators takes a password or a token as it is.
        package var takesPasswords: Bool
        /// Nil for no limit.
        package var maxConnections: Int?
    }

    package struct Links: ControlMessage {
        package var address: String
        package var hasAuthority: Bool
        /// Why the node does not start with its cookie.
        package var cookieError: String?
        package var isCookieGuessable = false
    }

    /// A file of certificates that needs attention.
    package struct Certificate: ControlMessage {
        package enum State: String, ControlMessage, CaseIterable {
            case invalid, expiring, unreadable
            /// This process may not read it.
            case hidden
            /// A file of authorities has an outdated one beside valid ones.
            case outdatedAuthority = "outdated_authority"
            case invalidRevocationList = "invalid_revocation_list"
            /// A server's chain leads to no root that this host knows.
            case unknownIssuer = "unknown_issuer"
        }

        /// Such as `listener:ssl:default`.
        package var user: String
        /// As it is configured.
        package var file: String
        package var state: State
        package var problem: String
        /// For a date or a chain.
        package var remedy: String?
    }

    /// A file with a secret that all users of the host can read or write.
    package struct OpenSecret: ControlMessage {
        package var path: String
        package var mode: Int
        /// Whether it belongs to the user of a running node.
        package var belongsToNode: Bool
    }

    package struct Activity: ControlMessage {
        package var version: String
        package var isQuickBuild: Bool
        /// A `NodeState`.
        package var state: String
        /// Why it is not ready.
        package var problems: [String]
        /// The top-level keys whose changes wait for a restart.
        package var changedKeys: [String]
        /// See ``AccessFingerprints``.
        package var accessSettings: [String: UInt64]
        /// Set if the node is linked to no other, and a member has another cookie.
        package var cookieRefusal: String?
        /// The same for all nodes under one kernel.
        package var host: String?
        package var openFiles: Int?
        package var sources: [SourceRecord]
        /// Undelivered rows that no other node has.
        package var localRows: Int
        /// The counts are by action id, and include removed actions and rules. They are nil if they cannot be read.
        package var deadLetters: [String: Int]?
        /// The ids of the actions that write files.
        package var fileActions: [String]
        /// Nil if they cannot be listed, or are too many.
        package var archiveFiles: ArchiveFileHashes?
    }

    /// Hashes of the files' names.
    package struct ArchiveFileHashes: ControlMessage {
        package var all: [UInt64]
        package var notUploaded: [UInt64]
    }
}
