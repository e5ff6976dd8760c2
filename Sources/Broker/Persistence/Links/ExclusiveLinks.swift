import Buffers
import Logging
import MQTTCodec
import Mesh
import Topics

/// Carries the claims of exclusive filters between nodes. [ADR-0019]
///
/// `@unchecked Sendable`: `heard` belongs to the mesh's thread, and the rest does not change.
final class ExclusiveLinks: MeshLaneOwner, ExclusivePeers, @unchecked Sendable {
    private let mesh: any MeshLinks
    private let services: NodeServices
    /// The owner. The mesh ends before it.
    unowned(unsafe) var hub: NodeLinks!
    /// The nodes that have said something since they came up, by slot: one that is starting is up before it listens.
    private var heard: UInt64 = 0

    init(mesh: any MeshLinks, services: NodeServices) { (self.mesh, self.services) = (mesh, services) }

    private var table: ExclusiveTable { services.router.exclusive }

    func timerTick(now: Int64) { table.decide { $0.tick(now: now) } }

    func up(_ peer: MeshPeer) {
        heard &= ~(1 << UInt64(peer.slot))
        table.greet(peer.slot)
        announce(to: peer.slot)
    }

    func acknowledged(upTo number: UInt64, by peer: MeshPeer) {}
    func down(_ peer: MeshPeer) { table.decide { $0.nodeDown(peer.slot) } }

    func received(_ bytes: Bytes, from peer: MeshPeer) {
        if heard & 1 << UInt64(peer.slot) == 0 {
            heard |= 1 << UInt64(peer.slot)
            table.decide { $0.nodeUp(peer.slot) }
            announce(to: peer.slot)
        }
        guard let message = ExclusiveMessage(bytes) else { return hub.reject(peer.slot) }
        table.decide { $0.received(message, from: peer.slot) }
    }

    /// Tells a node what clients here hold, as fast as its link takes it.
    private func announce(to slot: Int) { hub.shards.first?.execute { [self] in announce(to: slot, on: $0.scheduler) } }

    private func announce(to slot: Int, on scheduler: TaskScheduler) {
        while table.announce(to: slot) {
            if mesh.backlog(of: slot) > hub.highWaterMark {
                return scheduler.postpone { [self] in announce(to: slot, on: scheduler) }
            }
        }
    }

    func post(_ message: ExclusiveMessage, to slot: Int) -> Bool {
        mesh.post(message.batch, to: slot, lane: .exclusives) != 0
    }

    /// The connection ends too, since nothing else tells a client that it has to subscribe again.
    func end(_ hold: ExclusiveHold, for holder: ByteString) {
        guard let (session, owner) = services.registry.find(hold.client.text) else { return }
        hub.shards[owner].execute { [self] links in
            // It is changing shards, or ending.
            guard links.sessions.isSettled(session) else {
                return links.scheduler.postpone { self.end(hold, for: holder) }
            }
            let filter = ExclusiveFilter.text(hold.filter.text)
            // It may have claimed the filter again meanwhile.
            guard let subscription = session.subscriptions[ByteString(filter)], !table.has(subscription) else { return }
            links.sessions.end(subscription, of: session)
            services.lines.warning(
                "An exclusive subscription was removed: a client on another node subscribed first.",
                metadata: [
                    "client.id": "\(session.clientID.escaped)", "mqtt.filter": "\(filter.escaped)",
                    "holder.id": "\(holder.text.escaped)",
                ])
            session.connection?.close(reason: ReasonCode.quotaExceeded.eventName, code: .quotaExceeded)
        }
    }
}
