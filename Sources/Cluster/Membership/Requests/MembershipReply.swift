package import Mesh

/// The answer to a ``MembershipRequest``.
package enum MembershipReply: Sendable, Equatable {
    /// Done, or (to one that asked) possible.
    case accepted(Cluster)
    /// Ask that one.
    case leader(name: String, address: String)
    case failed(MetaFailure)

    /// Whether discovery may join the node that answers.
    package enum Standing: UInt8, Sendable {
        case open
        /// See ``ClusterMarker/pending``.
        case pending
        /// It is on its own, and its discovery is disabled, as after a leave.
        case withdrawn
    }

    package struct Cluster: Sendable, Equatable {
        package var id: UInt64
        package var epoch: UInt64
        package var name: String
        /// How many commands the leader has applied.
        package var sequence: UInt64
        package var members: [ClusterMember]
        package var notes: [String]
        /// Members that the leader does not reach.
        package var missing: [String]
        package var standing = Standing.open
        package var recoveries: [RecoveryPoint] = []
    }

    var cluster: Cluster {
        get throws(MetaFailure) {
            switch self {
            case .accepted(let cluster): return cluster
            case .failed(let failure): throw failure
            case .leader(let name, _): throw .refused(reason: "\(name), the leader, is unreachable", next: "try again")
            }
        }
    }

    package var encoded: [UInt8] {
        var writer = MetaWriter()
        switch self {
        case .accepted(let cluster):
            writer.byte(0)
            writer.number(cluster.id)
            writer.number(cluster.epoch)
            writer.text(cluster.name)
            writer.number(cluster.sequence)
            writer.list(cluster.members) { $0.member($1) }
            writer.list(cluster.notes) { $0.text($1) }
            writer.list(cluster.missing) { $0.text($1) }
            writer.byte(cluster.standing.rawValue)
            writer.recoveries(cluster.recoveries)
        case .leader(let name, let address):
            writer.byte(1)
            writer.text(name)
            writer.text(address)
        case .failed(let failure):
            let (kind, reason, next): (UInt8, String, String) =
                switch failure {
                case .refused(let reason, let next): (2, reason, next)
                case .conflict(let reason, let next): (3, reason, next)
                case .notFound(let reason): (4, reason, "")
                case .outcomeUnknown(let reason, let next): (5, reason, next)
                }
            writer.byte(kind)
            writer.text(reason)
            writer.text(next)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(MetaFormatError) {
        var reader = MetaReader(bytes)
        let kind = try reader.byte()
        switch kind {
        case 0:
            self = .accepted(
                Cluster(
                    id: try reader.number(), epoch: try reader.number(), name: try reader.text(limit: 256),
                    sequence: try reader.number(),
                    members: try reader.list(limit: MetaLimits.members) { reader throws(MetaFormatError) in
                        try reader.member()
                    },
                    notes: try reader.list(limit: 64) { reader throws(MetaFormatError) in try reader.text() },
                    missing: try reader.list(limit: MetaLimits.members) { reader throws(MetaFormatError) in
                        try reader.text(limit: 256)
                    }, standing: Standing(rawValue: try reader.byte()) ?? .withdrawn,
                    recoveries: try reader.recoveries()))
        case 1: self = .leader(name: try reader.text(limit: 256), address: try reader.text(limit: 512))
        default:
            let (reason, next) = (try reader.text(limit: 65_536), try reader.text(limit: 65_536))
            switch kind {
            case 2: self = .failed(.refused(reason: reason, next: next))
            case 3: self = .failed(.conflict(reason: reason, next: next))
            case 4: self = .failed(.notFound(reason))
            case 5: self = .failed(.outcomeUnknown(reason: reason, next: next))
            default: throw MetaFormatError("unknown reply \(kind)")
            }
        }
    }
}

extension MembershipReply {
    /// In place of an answer that did not come.
    package init(_ error: MeshError, of node: NodeName) {
        switch error {
        case .notConnected:
            self = .failed(.refused(reason: "\(node) is unreachable", next: "check its log and the firewall"))
        case .refused(let reason): self = .failed(.refused(reason: "\(node): \(reason)", next: ""))
        case .timedOut, .linkLost:
            self = .failed(
                .outcomeUnknown(
                    reason: "\(node) did not respond", next: "try again: completed steps are not repeated"))
        }
    }
}

extension MembershipReply.Cluster {
    package init(_ state: MetaState, notes: [String] = [], alive: Set<UInt64>) {
        id = state.clusterID
        epoch = state.epoch
        name = state.clusterName
        sequence = state.sequence
        members = state.members.values.sorted { $0.name < $1.name }
        self.notes = notes
        missing = members.filter { !alive.contains($0.id) }.map(\.name)
        recoveries = state.recoveries
    }
}
