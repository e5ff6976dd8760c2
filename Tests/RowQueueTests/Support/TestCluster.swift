import Buffers
import Storage
import Testing

@testable import RowQueue

/// The cores `a`, `b` and `c`, with one replicated action. `a` leads. They read one store, which applies each command at
/// once, in place of the session log.
///
/// `@unchecked Sendable`: the test's thread polls the queues, so nothing else calls it.
final class TestCluster: RowTransport, @unchecked Sendable {
    private static let healthy: SharedRowLog.Conditions = [.replicated, .hasPeers, .served]

    let clock = TestClock()
    let nodes: [TestNode]
    /// The cores that do not run, although they are alive.
    var frozen: Set<String> = []
    private let shared: TestStore
    private let table: SharedQueueTable

    init(maxSenders: Int = 1) throws {
        shared = try TestStore()
        table = SharedQueueTable(shared.store)
        nodes = try ["a", "b", "c"].map { [clock] in try TestNode($0, clock: clock, maxSenders: maxSenders) }
        for node in nodes {
            node.queues.shared.connect(to: self)
            node.queues.shared.open(shared.store, queues: [])
        }
        setRefusing(false)
        nodes[0].queues.shared.setLeading(true)
        try install(version: 1)
        try run(for: 1000)
    }

    /// The nodes refer to the cluster until then.
    func close() { for node in nodes { node.queues.shared.connect(to: nil) } }

    /// The running cores that may send replicated rows.
    var senders: [TestNode] {
        nodes.filter { !frozen.contains($0.name) && $0.worker().maySend && $0.worker().lease?.hasShared == true }
    }

    func install(version: UInt64) throws {
        for node in nodes { try node.install([.named("hook", version: version, replicates: true)]) }
    }

    /// The core forgets what it has read, as when it gets a copy of another core's store.
    func reopenSharedLog(of node: TestNode) {
        node.queues.shared.close()
        node.queues.shared.open(shared.store, queues: Array(table.byID.values))
    }

    func setRefusing(_ isRefusing: Bool) {
        let conditions = isRefusing ? Self.healthy.union(.refusing) : Self.healthy
        for node in nodes { node.queues.shared.update(conditions, clusterID: RuleManifest.testCluster) }
    }

    /// Moves the clock in steps, and checks after each poll that no order key has two senders.
    func run(for milliseconds: Int64) throws {
        for _ in stride(from: 0, to: milliseconds, by: 250) {
            clock.advance(250)
            for node in nodes where !frozen.contains(node.name) {
                try node.poll()
                try checkLeases()
            }
        }
    }

    private func checkLeases() throws {
        let leases = nodes.compactMap { $0.worker().lease }.filter { $0.hasShared && !$0.isExpired }
        for key in 0..<UInt32(TestRow.keyCount) { try #require(leases.count { $0.slots.contains(note: key) } <= 1) }
    }

    // MARK: RowTransport

    func submit(_ commands: OutputBuffer, completion: RowLog.Completion?) {
        #expect(throws: Never.self) { try apply(commands) }
        let grown = table.takeGrown()
        for node in nodes { node.queues.shared.appended(to: grown) }
        completion?(true)
    }

    func broadcast(report: [UInt8]) {
        // A report names its node after the format and the cluster.
        let sender = report.withUnsafeBytes { bytes in
            var input = StoredReader(Bytes(rebasing: bytes.dropFirst(9)))
            return input.text()
        }
        for node in nodes where node.name != sender {
            report.withUnsafeBytes { node.queues.shared.received(report: $0) }
        }
    }

    private func apply(_ commands: OutputBuffer) throws {
        let store = shared.store
        let batch = store.makeBatch()
        for command in try #require(RowCommand.list(commands.bytes)) {
            try table.apply(command, to: batch) { name throws(StorageError) in
                try name.withBytes { name throws(StorageError) in
                    try batch.makeQueue(id: store.makeQueueID(), name: name, metadata: Bytes(start: nil, count: 0))
                }
            }
        }
        try store.commit(batch, writingNow: true)
        try store.log.waitForWriter()
    }
}
