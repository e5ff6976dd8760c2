import Broker
import Control
import Problems

/// All that `sluice doctor` has observed. The checks read nothing else.
struct Evidence {
    /// Why the node on this machine has answered nothing.
    enum Absence {
        case stopped
        /// The configuration does not say where the node is.
        case unlocated
        /// This user may not open the admin socket or the configuration.
        case denied(path: String)
        case silent(reason: String)
    }

    /// A part of a node that is unknown.
    struct Gap {
        let node: String
        let areas: [Area]
        let reason: String
    }

    /// An address of a stopped node that cannot be bound.
    struct BlockedAddress {
        enum Cause {
            case inUse, unavailable
            /// For this user.
            case privileged
            /// For the service.
            case forbidden
        }

        let key: String
        let address: String
        let cause: Cause
    }

    /// What the service of a stopped node may not use.
    struct Denials {
        struct File {
            let path: String
            /// The folder above it that is the obstacle, if any.
            let folder: String?
        }

        var files: [File] = []
        /// Paths in the data directory.
        var data: [String] = []
        /// The data directory has files, but no node has run in it.
        var hasForeignData = false
    }

    /// The name of the node on this machine.
    var localNode: String
    /// Nil if the defaults apply.
    var configurationFile: String?
    var absence: Absence?
    var nodes: [DoctorFacts] = []
    var cluster: ClusterSummary?
    var health: HealthReport?
    var queues: QueueList?
    /// The active ones, of all nodes that have answered.
    var alarms: [AlarmRecord] = []
    var gaps: [Gap] = []
    /// Nil unless the addresses were tried.
    var blockedAddresses: [BlockedAddress]?
    /// Nil unless systemd runs the node.
    var service: SystemdUnit?
    var serviceFailure: ServiceFailure?
    var denials = Denials()

    /// None for a standalone node.
    var members: [ClusterSummary.Node] { cluster?.nodes ?? [] }

    var nodeNames: [String] { Set(members.map(\.node) + nodes.map(\.node) + gaps.map(\.node) + [localNode]).sorted() }

    var installations: [(node: String, installation: DoctorFacts.Installation)] {
        nodes.compactMap { facts in facts.installation.map { (facts.node, $0) } }
    }

    var activities: [(node: String, activity: DoctorFacts.Activity)] {
        nodes.compactMap { facts in facts.activity.map { (facts.node, $0) } }
    }

    var localInstallation: DoctorFacts.Installation? { nodes.first { $0.node == localNode }?.installation }

    /// Of the node on this machine.
    var isServing: Bool { activity(of: localNode)?.state == NodeState.serving.rawValue }

    func activity(of node: String) -> DoctorFacts.Activity? { nodes.first { $0.node == node }?.activity }

    /// The areas that apply. A lone node has no links, and no clock to compare its own with.
    var areas: [Area] {
        let hasPeers = cluster == nil ? installations.contains { $0.installation.links != nil } : nodeNames.count > 1
        return Area.allCases.filter { area in
            switch area {
            case .links, .clocks: hasPeers
            case .ports: blockedAddresses != nil
            default: true
            }
        }
    }
}
