/// What a node's links are started with.
package struct MeshOptions: Sendable {
    package var name: NodeName
    package var role: NodeRole = .core
    /// Where to wait for other nodes; port 0 lets the system choose. Nil: this node only dials.
    package var listen: MeshAddress?
    /// By which others reach this node; said in each hello. Empty when the others know better.
    package var advertised = ""
    package var cookie: MeshCookie
    package var certificate: MeshCertificate
    package var nodeID: UInt64
    /// 0: in no cluster yet.
    package var clusterID: UInt64 = 0
    package var epoch: UInt64 = 0
    /// See ``MeshHello``.
    var membersAsOf: UInt64 = 0
    package var incarnation: UInt64 = .random(in: 1...UInt64.max)
    package var version: String
    package var featureLevel = ClusterFeatures.level
    /// Of silence after which a node is down.
    package var failureMilliseconds = Int(ClusterTimeouts.standard.silence)
    package var handshakeMilliseconds = Int(ClusterTimeouts.standard.silence)
    /// See ``ClusterTimeouts/streamPause``.
    private(set) var streamPauseMilliseconds = ClusterTimeouts.standard.streamPause
    /// Connections that have proven nothing yet; one more ends the oldest.
    package var openHandshakes = 64
    /// Bytes that may wait for one node; one more and its link is given up. Of a batch a quarter of that counts at most.
    package var backlogLimit = 64 << 20
    /// Of one frame: the largest MQTT packet that can be configured, and what stands around it.
    package var frameLimit = 272 << 20
    /// Bytes of one lane that are sent without an acknowledgement.
    package var window = 4 << 20

    package init(
        name: NodeName, listen: MeshAddress?, cookie: MeshCookie, certificate: MeshCertificate, nodeID: UInt64,
        version: String
    ) {
        self.name = name
        self.listen = listen
        self.cookie = cookie
        self.certificate = certificate
        self.nodeID = nodeID
        self.version = version
    }

    package mutating func use(_ timeouts: ClusterTimeouts) {
        failureMilliseconds = Int(timeouts.silence)
        handshakeMilliseconds = Int(timeouts.silence)
        streamPauseMilliseconds = timeouts.streamPause
    }

    /// It does not grow with a longer timeout, because a peer may have the standard one.
    var keepAliveMilliseconds: Int { max(10, min(failureMilliseconds, Int(ClusterTimeouts.standard.silence)) / 6) }
}

/// A host and a port.
package struct MeshAddress: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// - Parameter text: `host:port` or `[host]:port`.
    package init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = Int(text[text.index(after: colon)...]),
            (1...65_535).contains(port)
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty else { return nil }
        self.init(host: String(host), port: port)
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// Another member of the cluster, as the membership knows it.
package struct MeshMember: Hashable, Sendable {
    package var name: NodeName
    /// 0 when it is not known: any is let in then.
    package var nodeID: UInt64
    package var role: NodeRole
    /// Nil: where the resolver says, or where the node itself said last.
    package var address: MeshAddress?
    package var featureLevel: UInt32

    package init(
        name: NodeName, nodeID: UInt64 = 0, role: NodeRole = .core, address: MeshAddress? = nil,
        featureLevel: UInt32 = ClusterFeatures.level
    ) {
        self.featureLevel = featureLevel
        self.name = name
        self.nodeID = nodeID
        self.role = role
        self.address = address
    }
}

/// Why a node's hello was not accepted. Numbers are part of the protocol.
package enum MeshRefusal: UInt8, Sendable, CaseIterable, Error {
    case cookie = 1
    case version = 2
    case busy = 3
    case removed = 4
    case sameName = 5
    case copied = 6
    case otherCluster = 7
    case oldEpoch = 8
    case newerEpoch = 9
    case unknown = 10
    case otherID = 11
    /// There is a better link between the two; nothing is wrong.
    case duplicate = 12
    case unexpectedName = 13
    case notServed = 14
    case full = 15
    /// Not in the words of this protocol.
    case malformed = 16

    /// Said by a node that has proven the cookie: the two are not of one cluster (any more).
    package var endsMembership: Bool {
        switch self {
        case .removed, .otherCluster, .oldEpoch, .newerEpoch, .unknown, .otherID: true
        default: false
        }
    }

    /// Ordinary joins, leaves and restarts cause it: the nodes learn of a change at different moments, and a node accepts a log's
    /// streams only once it has opened that log.
    var isTransient: Bool { [.unknown, .otherID, .removed, .notServed].contains(self) }

    /// The cluster goes on without this node, whatever others in its place say: it may not go on with them.
    package var excludes: Bool { self == .removed || self == .oldEpoch }

    package init?(explanation: String) {
        guard let refusal = Self.allCases.first(where: { $0.explanation == explanation }) else { return nil }
        self = refusal
    }

    /// For the log and for who reads `ctl cluster status`.
    package var explanation: String {
        switch self {
        case .cookie: "the cookie is not the same on both nodes"
        case .version:
            "the versions are incompatible: this version does not link to 0.4 or older, or to 0.5 in a cluster below feature level 9"
        case .busy: "that node has too many handshakes in progress"
        case .removed: "the node was removed from the cluster; it must join again"
        case .sameName: "both nodes have the same name"
        case .copied: "another running node has the same node id: a data directory was copied"
        case .otherCluster: "that node is in another cluster"
        case .oldEpoch: "the node has an older epoch: the cluster was recovered without it; it must join again"
        case .newerEpoch:
            "the refusing node has an older epoch: the cluster was recovered without it; it must join again"
        case .unknown: "the node is not a member of the cluster"
        case .otherID: "the member of that name has a different node id: its data directory is new; it must join again"
        case .duplicate: "a link already exists"
        case .unexpectedName: "a different node responds at that address"
        case .notServed: "that node does not accept this type of stream"
        case .full: "the peer limit is reached"
        case .malformed: "it does not speak the cluster protocol"
        }
    }

    /// What an operator can do about it, on the node that was refused.
    package var remedy: String {
        switch self {
        case .cookie: "both nodes need the same node.cookie; restart the node whose cookie you change"
        case .sameName: "give one of them a different node.name, and restart it"
        case .copied: "start the copy with an empty data directory"
        case .otherCluster:
            "if that node has lost its data, it must join this one; if no quorum is left, first stop this node and run "
                + "sluice ctl cluster recover --keep <this Node>. If that node has the data to keep: sluice ctl cluster join <Node>"
        case .newerEpoch: "on that node, run sluice ctl cluster join <this Node>"
        case .unknown, .otherID, .oldEpoch, .removed:
            "to continue with that node's cluster: sluice ctl cluster join <Node> --discard"
        case .version:
            "first run 0.5 on all members, without cluster.feature_level; or stop all nodes and upgrade them at once"
        case .busy, .duplicate, .unexpectedName, .notServed, .full, .malformed:
            "check the other node's log"
        }
    }
}

/// What the membership learns from the links. Called on the mesh's thread; must be short.
package enum MeshEvent: Sendable {
    /// A node has proven the cookie; its hello was accepted.
    case heard(MeshHello)
    /// This node has refused another.
    case refused(MeshHello, MeshRefusal)
    /// Another node has refused this one.
    case refusedBy(NodeName, MeshRefusal)
}
