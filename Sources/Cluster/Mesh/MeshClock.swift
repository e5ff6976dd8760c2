import Buffers
import Logging

/// Sets a ``ClusterClock`` from the reports that the links exchange. Confined to the mesh's thread.
final class MeshClock {
    private unowned let core: MeshCore
    private let clock: ClusterClock
    private let isJoining: @Sendable () -> Bool
    private var selection = ClockSelection()
    /// The mesh's members date from a join, which can end before this thread has got the final list.
    private var hasPartialMembers = false

    init(_ clock: ClusterClock, core: MeshCore, isJoining: @escaping @Sendable () -> Bool) {
        self.core = core
        self.clock = clock
        self.isJoining = isJoining
    }

    /// Monotonic microseconds.
    var now: Int64 { clock.system.read().uptimeMicroseconds }

    func report(for peer: PeerClock) -> ClockReport {
        let reading = clock.system.read()
        let sentAt = reading.uptimeMicroseconds
        var report = ClockReport(
            sentAt: sentAt, systemTime: sentAt + reading.wallOffset,
            clusterTime: sentAt + (selection.offset ?? reading.wallOffset), round: hasCluster ? selection.round : 0)
        peer.addEcho(to: &report)
        return report
    }

    /// A new core may complete a majority.
    func membersChanged() {
        hasPartialMembers = false
        update()
    }

    /// Call it with each report and each tick, and before a change of the members.
    func update() {
        guard core.hasStarted else { return }
        if isJoining() { hasPartialMembers = true }
        let reading = clock.system.read()
        let links = core.slots.compactMap { $0?.link }
        let previous = selection.offset ?? reading.wallOffset
        selection.update(
            system: reading.wallOffset,
            peers: links.compactMap { $0.peerClock.sample(of: $0.hello.name, now: reading.uptimeMicroseconds) },
            in: membership)
        clock.set(offset: selection.offset, isSynchronized: selection.round > 0)
        let step = (selection.offset ?? reading.wallOffset) - previous
        guard abs(step) > ClockSelection.tolerance else { return }
        core.logger.notice(
            "The cluster time was set from the members' clocks.", metadata: ["clock.seconds": "\(step / 1_000_000)"])
        // Until they hear of it, the others have another time. Those of a cluster that it has left may still trust it.
        for link in links where core.members[link.hello.name] != nil {
            link.reportClock()
            link.pump()
        }
    }

    private var hasCluster: Bool { core.options.clusterID != 0 && !hasPartialMembers && !isJoining() }

    private var membership: ClockSelection.Membership {
        let name = core.options.name
        let others = core.members.values
        let cores = others.filter { $0.role == .core }.map(\.name) + (core.options.role == .core ? [name] : [])
        return .init(name: name, cores: Set(cores), hasOthers: !others.isEmpty, isJoining: !hasCluster)
    }
}
