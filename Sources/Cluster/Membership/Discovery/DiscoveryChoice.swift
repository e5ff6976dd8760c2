/// What a node on its own does about the nodes that its discovery names. Pure: all nodes decide alike, so that no two join
/// each other, and only one founds the cluster.
package enum DiscoveryChoice {
    package struct Candidate: Sendable, Equatable {
        package var name: String
        package var address: String
        /// How many nodes its cluster has; 1 for a node on its own.
        package var clusterSize: Int
        package var clusterName: String
        package var clusterID: UInt64 = 0
        /// See ``ClusterMarker/pending``.
        package var isPending = false
    }

    /// What is at a seed's address.
    package enum Answer: Sendable, Equatable {
        /// A core on its own, or a member of a cluster that this node could join.
        case candidate(Candidate)
        /// This node, a replicant in no cluster, or a node that has left.
        case noCluster
        /// A node that may be in a cluster, which cannot admit this one at the moment.
        case undecided(String)
        case silent
        case otherCookie

        var isUndecided: Bool { if case .undecided = self { true } else { false } }
        var candidate: Candidate? { if case .candidate(let candidate) = self { candidate } else { nil } }
    }

    /// What a pending core does that has no cluster to join.
    package enum Founding: Sendable, Equatable {
        case found
        /// All expected cores are there, and that one founds the cluster.
        case awaitFounder(String)
        /// With the reason.
        case wait(String)
    }

    /// - Parameters:
    ///   - clusterSize: that of this node's cluster; a node that has others stays where it is.
    ///   - joinsAny: the node is pending or a replicant, so nobody will join it.
    /// - Returns: nil to wait: for others to join this node, or for somebody to answer.
    package static func choose(
        _ reachable: [Candidate], name: String, clusterName: String, clusterSize: Int, joinsAny: Bool = false
    ) -> Candidate? {
        guard clusterSize <= 1 else { return nil }
        return reachable.filter { $0.name != name && $0.clusterName == clusterName && !$0.isPending }
            .filter { $0.clusterSize > 1 || joinsAny || $0.name < name }
            .min { ($1.clusterSize, $0.name) < ($0.clusterSize, $1.name) }
    }

    /// - Parameters:
    ///   - answers: by address.
    ///   - expectedCores: with this node; nil if every address has to answer.
    package static func founding(
        _ answers: [String: Answer], name: String, clusterName: String, expectedCores: Int?
    ) -> Founding {
        let sorted = answers.sorted { $0.key < $1.key }
        for case (let address, .undecided(let reason)) in sorted {
            return .wait("\(address) cannot admit this node: \(reason)")
        }
        let cores = Set(
            answers.values.compactMap(\.candidate).filter { $0.clusterName == clusterName }.map(\.name) + [name])
        // This node's cookie may be the wrong one.
        if cores.count == 1, let refusing = sorted.first(where: { $0.value == .otherCookie }) {
            return .wait("no answer from \(refusing.key)")
        }
        if let expectedCores, cores.count < expectedCores {
            return .wait("\(cores.count) of \(expectedCores) expected cores are up")
        }
        let missing = sorted.filter { $0.value == .silent || $0.value == .otherCookie }.map(\.key)
        if expectedCores == nil, !missing.isEmpty { return .wait("no answer from \(missing.joined(separator: ", "))") }
        return cores.min().flatMap { $0 == name ? nil : .awaitFounder($0) } ?? .found
    }
}
