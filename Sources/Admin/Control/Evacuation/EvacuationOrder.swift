import FoundationEssentials
import Storage
import Synchronization

/// What an operator, or a rebalance, has asked of a node.
package struct EvacuationOrder: Codable, Sendable, Equatable {
    /// Clients that are sent away in a second. [EMQX: conn-evict-rate]
    package var rate = 500
    /// Names of the nodes that take them; empty for all that do.
    package var targets: [String] = []
    /// Addresses to tell the clients instead of those of nodes. [EMQX: redirect-to]
    package var addresses: [String] = []
    /// Seconds in which load balancers may notice, before the first client goes. [EMQX: wait-health-check]
    package var grace = 0
    /// Clients that may stay; with more than none, the node takes new ones again as soon as it is done.
    package var keeps: Int?
    /// Whether the system refuses connections, for proxies without health checks; otherwise new clients are told where to go.
    package var closesListeners = false
    /// The node does not come back under its address.
    package var isPermanent = false
}

/// Persists the order, so that a drained node stays drained after a restart.
final class EvacuationFile: Sendable {
    let path: String
    private let files: any FileOperations
    private let writing = Mutex(())

    init(path: String, files: any FileOperations) {
        self.path = path
        self.files = files
    }

    /// - Returns: nil when there is none.
    /// - Throws: when there is one that can't be read.
    func read() throws -> EvacuationOrder? {
        try files.readFile(path).map { try JSONDecoder().decode(EvacuationOrder.self, from: Data($0)) }
    }

    func write(_ order: EvacuationOrder) throws {
        let bytes = Array(try JSONEncoder().encode(order))
        try writing.withLock { _ in try files.replaceFile(path, with: bytes) }
    }

    func remove() throws { try files.removeFile(path) }
}
