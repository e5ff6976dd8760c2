import Broker
import Buffers
import Logging
import Synchronization

/// Keeps the listeners closed and the clients away after a leave, and with `cluster.close_listeners` whenever the node is
/// outside its cluster. A load balancer without health checks notices only refused connections. An excluded node always sends
/// its clients away. Thread-safe.
final class ListenerGate: Sendable {
    /// Milliseconds.
    private static let interval = 100

    private let queue: any TaskQueue
    private let isStopped = Atomic(false)
    private let isClosed = Atomic(false)

    init(runtime: any Runtime) { queue = runtime.makeQueue("listener-gate") }

    var keepsListenersClosed: Bool { isClosed.load(ordering: .relaxed) }

    /// Polls until ``stop()``.
    func start(_ plane: ControlPlane) {
        update(plane)
        poll(plane)
    }

    func stop() {
        isStopped.store(true, ordering: .relaxed)
        queue.sync {}
    }

    /// Applies the current state at once. Blocks while clients are disconnected.
    func update(_ plane: ControlPlane) { queue.sync { apply(plane) } }

    private func poll(_ plane: ControlPlane) {
        queue.async(afterMilliseconds: Self.interval) { [weak plane, self] in
            guard let plane, !isStopped.load(ordering: .relaxed) else { return }
            apply(plane)
            poll(plane)
        }
    }

    private func apply(_ plane: ControlPlane) {
        plane.evacuation.checkMembership()
        let reason =
            plane.evacuation.closesListeners ? plane.readiness.conditions.first(where: \.isOutsideCluster) : nil
        let isExcluded = plane.node.conditions.state == .excluded
        if isClosed.exchange(reason != nil, ordering: .relaxed) != (reason != nil) {
            plane.node.setListening(reason == nil, for: .outsideCluster)
            plane.logger.notice(
                reason == nil ? "The listeners are open." : "The listeners are closed.",
                metadata: reason.map { ["node.state": "\($0.rawValue)"] })
        }
        // A node that is cut off or unfit disconnects its clients itself, without their wills.
        let mustRedirect = isExcluded || reason == .discovering || reason == .left && !plane.evacuation.keepsClients
        guard mustRedirect, plane.node.connectedClients > 0 else { return }
        plane.node.redirectClients(atMost: .max, Redirection(to: nil))
    }
}
