import Mesh

/// Asks the nodes at a list of addresses which cluster they are in. Confined to discovery's queue; blocks.
struct SeedProber {
    private static let timeout = 2000

    private let node: ClusterNode
    /// By address, the node that answered there. A linked member is not asked again.
    private var names: [String: String] = [:]

    init(_ node: ClusterNode) { self.node = node }

    /// - Returns: the answers by address, without this node and the linked members.
    mutating func probe(_ seeds: [String]) -> [String: DiscoveryChoice.Answer] {
        let addresses = seeds.compactMap(ClusterAddress.init)
        names = names.filter { known in addresses.contains { $0.text == known.key } }
        var answers: [String: DiscoveryChoice.Answer] = [:]
        for address in addresses where address.text != node.options.address && !node.isStopping {
            if let name = address.name ?? names[address.text], node.alive[name] != nil { continue }
            answers[address.text] = probe(address.text)
        }
        return answers
    }

    private mutating func probe(_ address: String) -> DiscoveryChoice.Answer? {
        switch node.context.calls.connect(address, timeoutMilliseconds: Self.timeout) {
        case .success(let peer):
            names[address] = peer.name.text
            return node.alive[peer.name.text] == nil ? ask(peer.name, at: address) : nil
        case .failure(.refused(let reason)):
            switch MeshRefusal(explanation: reason) {
            case .cookie: return .otherCookie
            case .busy, .version: return .undecided(reason)
            // This node, by another address.
            case .copied:
                names[address] = node.options.name
                return .noCluster
            default: return .silent
            }
        case .failure: return .silent
        }
    }

    private func ask(_ name: NodeName, at address: String) -> DiscoveryChoice.Answer {
        do throws(MetaFailure) {
            let cluster = try node.client.askForOffer(via: name).cluster
            guard cluster.standing != .withdrawn else { return .noCluster }
            var candidate = DiscoveryChoice.Candidate(
                name: name.text, address: address, clusterSize: cluster.members.count, clusterName: cluster.name)
            candidate.clusterID = cluster.id
            candidate.isPending = cluster.standing == .pending
            // It is still founding its own cluster of one.
            return cluster.id == 0 ? .undecided("it is starting") : .candidate(candidate)
        } catch {
            return error == .loneReplicant(name.text)
                ? .noCluster : .undecided(String(error.description.prefix { $0 != "\n" }))
        }
    }
}
