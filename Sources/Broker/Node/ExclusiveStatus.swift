import Mesh
import Topics

/// An exclusive subscription as administration shows it.
package struct ExclusiveStatus: Sendable, Equatable {
    /// Without its `$exclusive/`.
    package let filter: String
    package let clientID: String
    package let node: String

    init(_ hold: ExclusiveHold, node: String) {
        filter = hold.filter.text
        clientID = hold.client.text
        self.node = node
    }
}

extension BrokerNode {
    /// Milliseconds that administration waits for other nodes.
    private static let patience = 5000

    /// Who has which exclusive filter, on all nodes that can be reached, by filter. Blocks.
    /// - Returns: also the nodes that have not answered.
    package func exclusiveSubscriptions() -> (value: [ExclusiveStatus], silent: [String]) {
        var all = router.exclusive.holds.map { ExclusiveStatus($0, node: name) }
        let silent = askOthers(.exclusiveList) { node, answer in
            guard case .held(let holds) = answer.withUnsafeBytes({ ExclusiveMessage($0) }) else { return }
            all += holds.map { ExclusiveStatus($0, node: node) }
        }
        all.sort { ($0.filter, $0.clientID, $0.node) < ($1.filter, $1.clientID, $1.node) }
        // A session that changes nodes is on both for a moment.
        let once = all.indices.filter {
            $0 == 0 || (all[$0 - 1].filter, all[$0 - 1].clientID) != (all[$0].filter, all[$0].clientID)
        }
        return (once.map { all[$0] }, silent)
    }

    /// Lets others subscribe exclusively, on all nodes; who had the filter keeps its subscription. Blocks.
    /// - Returns: false when nobody had it; also the nodes that have not answered.
    package func releaseExclusive(_ filter: String) -> (value: Bool, silent: [String]) {
        var wasHeld = router.exclusive.remove(filter)
        let silent = askOthers(.exclusiveDelete, Array(filter.utf8)) { _, answer in
            if answer == [1] { wasHeld = true }
        }
        return (wasHeld, silent)
    }

    private func askOthers(
        _ method: MeshMethod, _ body: [UInt8] = [], _ take: (_ node: String, _ answer: [UInt8]) -> Void
    ) -> [String] {
        var silent: [String] = []
        for (node, result) in links?.mesh.callAll(method, body, timeoutMilliseconds: Self.patience, runtime: runtime)
            ?? [:]
        {
            switch result {
            case .success(let answer): take(node.text, answer)
            // It has just gone, and its clients' filters are free.
            case .failure(.notConnected): break
            case .failure: silent.append(node.text)
            }
        }
        return silent.sorted()
    }

    /// Answers other nodes that ask for the same.
    func handleExclusives(_ mesh: any MeshLinks) {
        let table = router.exclusive
        mesh.handle(.exclusiveList) { _, _, reply in
            reply(.success(ExclusiveMessage.held(table.holds).bytes))
        }
        mesh.handle(.exclusiveDelete) { _, filter, reply in
            reply(.success([table.remove(String(decoding: filter, as: UTF8.self)) ? 1 : 0]))
        }
    }
}
