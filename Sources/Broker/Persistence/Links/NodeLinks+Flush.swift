import Buffers
import Cluster

/// How nodes make sure that nothing is under way between them any more by routes that have changed.
extension NodeLinks {
    /// Asks all nodes, this one too, to send on what they have published so far, and to say so there. What they publish later goes by
    /// the routes that this node has told them before this call.
    ///
    /// - Parameters:
    ///   - slot: the node that it is sent to and that waits for it; nil for this one.
    ///   - number: names it there, with this node's name.
    /// - Returns: who was asked.
    func askForFlush(towards slot: Int?, _ number: UInt64) -> [NodeName] {
        let own = NodeName(node.name)
        let peers = mesh.peers
        guard let target = slot == nil ? own : peers.first(where: { $0.slot == slot })?.name else { return [] }
        for peer in peers {
            let request = OutputBuffer(capacity: 64)
            request.append(StateBatch.flushRequest.rawValue)
            request.append(littleEndian: number)
            request.append(counted: target.text)
            _ = mesh.post(request, to: peer.slot, lane: .state)
        }
        flush(towards: target, FlushMarks.Key(node: own, number: number))
        return peers.map(\.name) + [own]
    }

    func receivedFlushRequest(_ bytes: Bytes, _ peer: MeshPeer) {
        var reader = StoredReader(bytes)
        _ = reader.byte()
        let number = reader.integer(UInt64.self)
        let target = NodeName(reader.text())
        guard !reader.hasFailed else { return }
        peers[peer.slot]?.flushes[FlushMarks.Key(node: peer.name, number: number)] = target
        flushForPeer(peer.slot)
    }

    /// Does what a node has asked for, if its routes are known: else they may be what it asks for.
    func flushForPeer(_ slot: Int) {
        guard let peer = peers[slot], !peer.flushes.isEmpty, peer.routes.isCurrent else { return }
        peers[slot]?.flushes = [:]
        for (key, target) in peer.flushes { flush(towards: target, key) }
    }

    /// Has each shard post what it has for that node, also on disk, then a mark behind it. Who asks does so again when a link is lost.
    private func flush(towards target: NodeName, _ key: FlushMarks.Key) {
        guard target.text != node.name else {
            // Who waits lets it pass through the shards.
            sessions.flushed(key, by: target)
            return
        }
        guard let peer = mesh.peers.first(where: { $0.name == target }) else { return }
        let slot = peer.slot
        // Over a later link the mark would come before what could not leave over this one, and waits on disk.
        let gate = Gate(count: shards.count) { [mesh] in
            _ = mesh.post(MessageBatch.flushed(key), to: slot, lane: .messages, association: peer.association)
        }
        for shard in shards {
            shard.execute { shard in
                shard.links?.flush(slot, key) { gate.pass() }
            }
        }
    }

    func receivedFlushMark(_ bytes: Bytes, _ peer: MeshPeer) {
        if let key = MessageBatch.flushKey(of: bytes) { sessions.flushed(key, by: peer.name) }
    }
}

extension MessageBatch {
    static func flushed(_ key: FlushMarks.Key) -> OutputBuffer {
        let buffer = OutputBuffer(capacity: 64)
        buffer.append(flushed.rawValue)
        buffer.append(littleEndian: key.number)
        buffer.append(counted: key.node.text)
        return buffer
    }

    static func flushKey(of bytes: Bytes) -> FlushMarks.Key? {
        var reader = StoredReader(bytes)
        _ = reader.byte()
        let number = reader.integer(UInt64.self)
        let node = NodeName(reader.text())
        return reader.hasFailed ? nil : FlushMarks.Key(node: node, number: number)
    }
}
