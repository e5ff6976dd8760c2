/// Draws faults, lets them overlap, and records them for the checks.
final class FaultInjector {
    /// Publishers whose messages show a fault's effect.
    struct Witnesses {
        /// With QoS 2. A message arrives twice if the session log applies a repeated batch.
        let direct: Publisher
        /// With QoS 2. A message arrives twice if the session log applies a fenced node's batch.
        let delayed: Publisher
        /// Its subscriber is offline until the end, so a message is lost unless it is on a disk.
        let stored: Publisher
    }

    private(set) var records: [FaultRecord] = []

    private unowned let world: World
    private let disks: DiskFaults
    private let clocks: ClockFaults
    private var pendingCount = 0
    /// By the thing that is broken, the number of active faults that break it.
    private var holds: [String: Int] = [:]

    init(in world: World) {
        self.world = world
        disks = DiskFaults(in: world)
        clocks = ClockFaults(in: world)
    }

    /// No fault is scheduled or active.
    var isIdle: Bool { pendingCount == 0 }

    func wasActive(_ faults: Set<Fault>, at node: String? = nil, during times: ClosedRange<Int64>) -> Bool {
        records.contains { faults.contains($0.fault) && (node == nil || $0.node == node) && $0.during.overlaps(times) }
    }

    /// Begins up to three faults within the next seconds.
    func schedule(witnesses: Witnesses) {
        // In addition, because it is often not allowed, and shows most together with a failover.
        if world.chance(oneIn: 5) { after(world.draw(0...3000)) { [self] in beginWrongClock() } }
        if world.chance(oneIn: 5) {
            return after(world.draw(0...1500)) { [self] in beginSilenceDuringStall(witnesses) }
        }
        if world.chance(oneIn: 5) {
            return after(world.draw(0...1500)) { [self] in beginBlackoutUnderLoad(witnesses.stored) }
        }
        for index in 0..<(world.pick([0, 1, 1, 2, 2, 3]) ?? 0) {
            // The long ones outlast the leases and the time after which a node is fenced.
            let duration: Int64 = world.chance(oneIn: 4) ? world.draw(11_000...16_000) : world.draw(200...6000)
            after(world.draw(0...(index == 0 ? 1500 : 4000))) { [self] in beginAnyFault(for: duration) }
        }
    }

    /// A node falls silent and returns while nothing is committed, so that it sends batches again that are in the log
    /// already, or that follow the entry that fences it. Independent draws rarely give this.
    private func beginSilenceDuringStall(_ witnesses: Witnesses) {
        let isFenced = world.chance(oneIn: 2)
        let witness = isFenced ? witnesses.delayed : witnesses.direct
        guard let node = witness.node, !leads(node) else { return beginAnyFault(for: world.draw(200...6000)) }
        witness.publish(count: 1)
        let delay: Int64 = world.draw(0...500)
        let silence: Int64 = world.draw(isFenced ? 3000...3900 : 1600...2400)
        if isFenced { after(delay + 100) { witness.publish(count: 2) } }
        let stall = delay + silence + world.draw(1000...2500)
        for other in world.nodes where other !== node && other.isSupervised {
            begin(.stalledDisk, at: other, for: stall)
        }
        after(delay) { [self] in begin(world.chance(oneIn: 3) ? .isolation : .freeze, at: node, for: silence) }
    }

    /// The power fails while messages are being stored.
    private func beginBlackoutUnderLoad(_ witness: Publisher) {
        guard let node = witness.node else { return }
        witness.publish(count: 3)
        begin(.blackout, at: node, for: world.draw(200...1500))
    }

    private func beginWrongClock() {
        guard let node = world.pick(world.nodes.filter(\.isSupervised)) else { return }
        begin(.wrongClock, at: node, for: world.draw(200...10_000))
    }

    /// The leader is chosen more often than the others.
    private func beginAnyFault(for duration: Int64) {
        let nodes = world.nodes.filter(\.isSupervised)
        let leaders = nodes.filter(leads)
        let node = world.pick(leaders.isEmpty || world.chance(oneIn: 2) ? nodes : leaders)
        if let node, let fault = world.pick(Fault.allCases) {
            begin(fault, at: node, for: min(duration, fault.maxDuration))
        }
    }

    private func after(_ delay: Int64, _ body: @escaping () -> Void) {
        pendingCount += 1
        world.after(delay) { [self] in
            pendingCount -= 1
            body()
        }
    }

    private func leads(_ node: SimulatedNode) -> Bool {
        node.isRunning && !node.isBusy && node.broker?.sessionLog?.status().leader == node.name
    }

    func begin(_ fault: Fault, at node: SimulatedNode, for duration: Int64) {
        guard fault != .wrongClock || clocks.allowsWrongClock(on: node) else { return }
        let others = world.nodes.filter { $0 !== node && $0.isSupervised }
        let peers: [SimulatedNode] =
            switch fault {
            case .isolation: others
            case .cutLink, .oneWayCut: world.pick(others).map { [$0] } ?? []
            default: []
            }
        let record = FaultRecord(
            fault: fault, node: node.name, peers: peers.map(\.name), during: world.now...world.now + duration)
        records.append(record)
        world.trace("fault", "\(fault) at \(node.name) \(record.peers) for \(duration) ms")
        pendingCount += 1
        let endDisturbance = world.disturb()
        apply(fault, at: node, peers: peers, for: duration)
        world.after(duration) { [self] in
            world.trace("fault", "\(fault) at \(node.name) ends")
            pendingCount -= 1
            endDisturbance()
        }
    }

    /// Calls `set(true)` now, and `set(false)` once no fault holds `key`.
    private func hold(_ key: String, for duration: Int64, _ set: @escaping (_ isBroken: Bool) -> Void) {
        holds[key, default: 0] += 1
        set(true)
        world.after(duration) { [self] in
            holds[key, default: 0] -= 1
            if holds[key] == 0 { set(false) }
        }
    }

    private func stutter(_ node: SimulatedNode, until end: Int64, pause: Int64) {
        guard world.now < end else { return }
        hold("process \(node.name)", for: min(pause, end - world.now)) { node.isFrozen = $0 }
        world.after(pause + 30) { [self] in stutter(node, until: end, pause: pause) }
    }

    private func apply(_ fault: Fault, at node: SimulatedNode, peers: [SimulatedNode], for duration: Int64) {
        let world = world
        let disk = node.disk
        func hold(_ key: String, _ set: @escaping (_ isBroken: Bool) -> Void) { self.hold(key, for: duration, set) }
        let diskName = "\(ObjectIdentifier(disk))"
        switch fault {
        case .kill: disks.crash([node], losesPower: false, for: duration)
        case .powerLoss: disks.crash([node], losesPower: true, for: duration)
        case .blackout: disks.crash(world.nodes.filter(\.isSupervised), losesPower: true, for: duration)
        case .freeze:
            hold("process \(node.name)") { node.isFrozen = $0 }
        case .stutter: stutter(node, until: world.now + duration, pause: world.draw(100...1500))
        case .cutLink, .oneWayCut, .isolation:
            for peer in peers {
                hold("link \([node.name, peer.name].sorted())") { isCut in
                    guard isCut else { return world.network.heal(node.host, peer.host) }
                    world.network.cut(from: node.host, to: peer.host)
                    if fault != .oneWayCut { world.network.cut(from: peer.host, to: node.host) }
                }
            }
        case .closedPort:
            for peer in world.nodes where peer !== node { world.network.reset(node.host, peer.host) }
            hold("port \(node.name)") { world.network.setInboundClosed(node.host, $0) }
        case .wrongClock: clocks.setWrong(node, for: duration)
        case .delay: hold("delay") { world.network.extraDelay = $0 ? world.draw(20...400) : 0 }
        case .readErrors: hold("reads \(diskName)") { disk.failsReads = $0 }
        case .fullDisk: hold("room \(diskName)") { disk.room = $0 ? world.draw(0...4000) : nil }
        case .slowDisk: disks.slowDown(disk, until: world.now + duration, latency: world.draw(20...400))
        case .stalledDisk: disks.stall(disk, for: duration)
        case .stalledStorage: for node in world.nodes { disks.stall(node.disk, for: duration) }
        case .slowSyncs:
            let latency: Int64 = world.draw(100...800)
            hold("syncs") { isSlow in for node in world.nodes { node.disk.syncLatency = isSlow ? latency : 0 } }
        case .flippedByte: disks.flipByte(on: node, restartsAfter: duration)
        case .refusingReceivers: hold("receivers") { world.rows.outage = $0 ? .refusing : nil }
        case .noWayToReceivers: hold("receivers") { world.rows.outage = $0 ? .unreachable(from: node) : nil }
        }
    }
}
