import Consensus
import Synchronization

/// Sends the messages of one Raft member over the mesh, on one stream for each other member. Releasing it closes the streams.
///
/// Thread-safe.
final class MeshRaftTransport: RaftTransport {
    /// Above that many, writers without queued messages are stopped: most are for former members.
    private static let maxWriters = MeshCore.slotCount

    private let core: MeshCore
    private let group: MeshStreamGroup
    private let writers = Mutex<[UInt64: RaftStreamWriter]>([:])

    init(core: MeshCore, group: MeshStreamGroup) {
        self.core = core
        self.group = group
    }

    deinit { stop(writers.withLock { $0 }) }

    func send(_ message: [UInt8], to id: UInt64, name: String) {
        core.activity.noteSent(.init(peer: id, group: group))
        let writer = writer(for: id, name: NodeName(name))
        if writer.outbox.append(message) { core.execute { writer.pump() } }
    }

    func backlog(to id: UInt64) -> Int { writers.withLock { $0[id]?.outbox.backlog ?? 0 } }

    private func writer(for id: UInt64, name: NodeName) -> RaftStreamWriter {
        writers.withLock { writers in
            if let writer = writers[id], writer.name == name { return writer }
            let isFull = writers.count >= Self.maxWriters
            let obsolete = writers.filter { $0.key == id || isFull && $0.value.outbox.backlog == 0 }
            for id in obsolete.keys { writers[id] = nil }
            stop(obsolete)
            let writer = RaftStreamWriter(core: core, id: id, name: name, group: group)
            writers[id] = writer
            return writer
        }
    }

    private func stop(_ writers: [UInt64: RaftStreamWriter]) {
        for (_, writer) in writers.sorted(by: { $0.key < $1.key }) { core.execute { writer.stop() } }
    }
}
