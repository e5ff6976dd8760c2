import NIOCore

@testable import Mesh

/// What tests read from a mesh's thread, and how they block its peers.
extension TCPMesh {
    struct LinkStatus {
        let name: NodeName
        let isMember: Bool
        let isUp: Bool
        let isBlocked: Bool
        let lastFailure: String?
    }

    var linkStatuses: [LinkStatus] {
        read([]) { core in
            core.slots.compactMap { $0 }.filter { $0.isWanted || $0.isUp }.map { peer in
                LinkStatus(
                    name: peer.name, isMember: peer.member != nil, isUp: peer.isUp,
                    isBlocked: core.isBlocked(peer.name), lastFailure: peer.lastFailure)
            }.sorted { $0.name < $1.name }
        }
    }

    var counters: MeshCounters { read(MeshCounters()) { $0.counters } }

    /// Why the mesh would refuse a link to a node whose binary has the level `maxLevel`; nil if it would not.
    func refusal(of options: MeshOptions, level: UInt32, maxLevel: UInt32) -> MeshRefusal? {
        read(.busy) { core in
            var hello = MeshHello(options, intent: .link)
            (hello.featureLevel, hello.maxFeatureLevel) = (level, maxLevel)
            return if case .refuse(let refusal) = core.judge(hello, isDialer: false) { refusal } else { nil }
        }
    }

    func block(_ names: [NodeName], _ mode: MeshBlock = .cut) {
        setBlocked(Dictionary(uniqueKeysWithValues: names.map { ($0, mode) }))
    }

    func unblock() { setBlocked([:]) }

    /// - Returns: `otherwise` after the stop.
    private func read<T: Sendable>(_ otherwise: T, _ body: @escaping @Sendable (MeshCore) -> T) -> T {
        let core = core
        if core.loop.inEventLoop { return body(core) }
        let answer = core.hasEnded.withLock { $0 ? nil : core.loop.submit { body(core) } }
        return answer.flatMap { try? core.sockets.wait(for: $0) } ?? otherwise
    }
}
