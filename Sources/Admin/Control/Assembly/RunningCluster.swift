package import Broker
import Buffers
package import Logging
import Membership
package import Mesh
package import NodeConfig
import Problems
import Replication
import Synchronization

/// A node's part in a cluster, from the configuration: identity, links, membership, discovery.
///
/// Three steps, in this order: made before the broker starts, ``open()`` before the rules are loaded, ``discover()`` when the broker runs.
package final class RunningCluster: Sendable {
    /// Ends the start with one sentence that says what to do.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String

        package init(_ description: String) { self.description = description }
    }

    package struct Credentials: Sendable {
        let cookie: MeshCookie
        package let certificate: MeshCertificate

        package init(cookie: MeshCookie, certificate: MeshCertificate) {
            self.cookie = cookie
            self.certificate = certificate
        }
    }

    /// How long the start waits for a new cluster of one to be founded.
    private static let foundingMilliseconds: Int64 = 10_000
    /// How long it waits for other members.
    private static let absenceMilliseconds: Int64 = 3000
    /// The part of that time for which it waits for the cluster time, before it opens its stores.
    private static let clockMilliseconds: Int64 = 1000
    let node: ClusterNode
    let discovery: ClusterDiscovery?
    /// Where other nodes reach this one.
    package let address: String
    package let mesh: TCPMesh
    private let runtime: ClusterClock
    /// Milliseconds for which the start has waited for the cluster time.
    private let clockWait = Atomic<Int64>(0)
    private let storage: RaftStorage
    private let sessions: MeshCluster
    private let alarms: ClusterAlarms
    private let takeTimeLane: @Sendable () -> Void

    /// - Throws: for an invalid configuration, and for files that cannot be read or written.
    package init(
        _ configuration: BrokerConfiguration, for broker: BrokerNode, credentials: Credentials, logger: Logger,
        makeMesh: (MeshOptions) throws -> TCPMesh
    ) throws(Failure) {
        runtime = broker.clock
        let settings = configuration.cluster
        let (name, directory) = (configuration.node.name, configuration.node.dataDirectory)
        let role: NodeRole = configuration.node.role == .core ? .core : .replicant
        let bind = settings.bind(nodeName: name)
        address = settings.address(nodeName: name)
        let timeouts = ClusterTimeouts(settings.failureTimeout)
        storage = RaftStorage(
            dataDirectory: directory, snapshotBytes: settings.snapshotAfter.bytes, timeouts: timeouts,
            files: broker.files, runtime: runtime, hasThreads: broker.hasThreads, logger: logger)
        let featureLevel = try Self.featureLevel(settings, logger)
        do {
            try storage.markIfNew()
            let (identity, _) = try storage.identity()
            var options = MeshOptions(
                name: NodeName(name), listen: MeshAddress(host: bind.host, port: bind.port),
                cookie: credentials.cookie, certificate: credentials.certificate, nodeID: identity.id,
                version: broker.version)
            options.role = role
            options.use(timeouts)
            options.featureLevel = featureLevel
            options.clusterID = identity.clusterID
            options.epoch = identity.epoch
            options.advertised = address
            mesh = try makeMesh(options)
        } catch { throw Failure("cannot start the cluster node: \(error)") }
        broker.attach(mesh: mesh)
        alarms = ClusterAlarms(broker.alarms, node: name)
        var clusterOptions = ClusterOptions(
            name: name, role: role, clusterName: settings.name, address: address, version: broker.version)
        clusterOptions.featureLevel = featureLevel
        clusterOptions.timeouts = timeouts
        clusterOptions.runtime = runtime
        clusterOptions.autocleanMilliseconds = settings.autoclean.finite.map { max(1, $0.components.seconds * 1000) }
        let node = ClusterNode(clusterOptions, storage: storage, mesh: mesh, logger: logger)
        self.node = node
        sessions = MeshCluster(
            node, mesh: mesh, snapshotBytes: settings.snapshotAfter.bytes, logger: logger, files: broker.files,
            runtime: runtime, hasThreads: broker.hasThreads)
        broker.sessionLog?.join(sessions)
        mesh.synchronize(runtime) { [weak node] in node?.identity.joining.isEmpty == false }
        mesh.observe { [weak node] in node?.handle($0) }
        takeTimeLane = { [weak broker, weak node] in
            guard let node else { return }
            broker?.takeTimeLane(node: node.identity.id, after: node.store.state.seniors(of: node.identity.id))
        }
        node.store.machine.observe { [takeTimeLane] _, change in if change.contains(.members) { takeTimeLane() } }
        node.observeExclusion { [weak broker] refusal in
            broker?.setExcluded(refusal != nil)
            let excluded = Alarms.cluster.excluded
            broker?.alarms.set(excluded.id, to: refusal.map { excluded((node: name, reason: $0.explanation)) })
        }
        // Where the configuration names nodes they are looked for there, too: all may have moved.
        if case .fromList = settings.discovery {
            let seeds = settings.seeds.compactMap { ClusterAddress($0) }
            mesh.resolve { [address] name in ClusterAddress.places(of: name.text, in: seeds, except: address) }
        }
        discovery = try Self.seeds(settings, port: bind.port).map { [alarms] seeds in
            ClusterDiscovery(
                node, strategy: settings.discovery.rawValue, directory: directory, files: broker.files,
                expectedCores: settings.expectedCores, logger: logger,
                seeds: seeds, reportSplit: { alarms.updateSplit($0) })
        }
        if case .dns = settings.discovery, let discovery {
            mesh.resolve { [weak discovery] in discovery?.places(of: $0) ?? [] }
        }
    }

    private static func featureLevel(_ settings: ClusterSettings, _ logger: Logger) throws(Failure) -> UInt32 {
        guard let configured = settings.featureLevel else { return ClusterFeatures.level }
        guard configured <= ClusterFeatures.level else {
            throw Failure(
                "cluster.feature_level is \(configured), but this version of Sluice supports only \(ClusterFeatures.level); remove the key"
            )
        }
        guard configured >= ClusterFeatures.oldestSupported else {
            logger.warning(
                "cluster.feature_level is below the oldest supported level, which is used instead. Remove the key.",
                metadata: ["configured": "\(configured)", "cluster.level": "\(ClusterFeatures.oldestSupported)"])
            return ClusterFeatures.oldestSupported
        }
        return UInt32(configured)
    }

    /// Nil where nodes join by command alone.
    private static func seeds(_ settings: ClusterSettings, port: Int) throws(Failure) -> ClusterDiscovery.Seeds? {
        switch settings.discovery {
        case .manual, .singleton: return nil
        case .fromList:
            let seeds = settings.seeds
            for seed in seeds where ClusterAddress(seed) == nil {
                throw Failure(
                    "cluster.static.seeds: \"\(seed)\" is not a valid node; write name@host or name@host:port")
            }
            return { seeds }
        case .dns:
            let server = settings.dnsServer.map { MeshAddress(host: $0.host, port: $0.port) }
            let type: DNSSeeds.RecordType =
                switch settings.recordType {
                case .a: .a
                case .aaaa: .aaaa
                case .srv: .srv
                }
            let dns = DNSSeeds(name: settings.dnsName, type: type, server: server, ports: ports(settings, own: port))
            return { () throws(DiscoveryFailure) in try dns.addresses() }
        }
    }

    /// Where nodes may listen whose records say no port: where this one does, and on any of the first ports that nodes have by their names
    /// unless they are told another.
    private static func ports(_ settings: ClusterSettings, own: Int) -> [Int] {
        settings.listen == nil ? [own] + (5370...5379).filter { $0 != own } : [own]
    }

    // MARK: Without threads

    package func pollMetaLog() { storage.poll() }
    package func pollSessionLog() { sessions.poll() }

    // MARK: Start and stop

    /// Reads the last known state and takes part in the log; waits for the state of a cluster that is founded now.
    /// For that it has to be reached by the others already; the broker's lanes are owned when it runs.
    func open() throws(Failure) {
        do { try node.start() } catch { throw Failure("cannot start the cluster node: \(error)") }
        takeTimeLane()
        if discovery?.isEnabled != true { node.endPending() }
        do { try mesh.start() } catch {
            stop()
            throw Failure("\(error); change cluster.listen")
        }
        node.watchHealth { [alarms] in alarms.update($0) }
        awaitClusterTime()
        guard node.options.role == .core else { return }
        let founded = runtime.makeSemaphore()
        node.store.machine.observe { state, _ in if state.clusterID != 0 { founded.signal() } }
        guard node.store.state.clusterID == 0 else { return }
        let deadline = runtime.now + Self.foundingMilliseconds
        // Nobody brings a state to a node that the cluster goes on without, which it may hear only now.
        while node.exclusion == nil, runtime.now < deadline {
            if founded.wait(milliseconds: 20) { return }
        }
    }

    /// The broker is about to open its stores, and drops what has expired in them.
    private func awaitClusterTime() {
        guard node.hasOthers || !node.identity.joining.isEmpty else { return }
        let start = runtime.now
        runtime.wait(until: start + Self.clockMilliseconds, every: 2) {
            runtime.isSynchronized || node.exclusion != nil
        }
        clockWait.store(runtime.now - start, ordering: .relaxed)
    }

    /// Once the broker runs.
    func watchFitness(of plane: ControlPlane) {
        node.monitor.start(links: mesh.activity, delegate: FitnessDelegate(plane: plane, alarms: alarms))
    }

    /// Looks for a cluster to join, where the configuration says how.
    func discover() { discovery?.start() }

    /// Milliseconds for which the start waits for a leader. Without another core, no election is worth waiting for.
    var leaderTimeout: Int64 {
        node.reachesOtherCore ? node.options.timeouts.longestElection : Self.absenceMilliseconds
    }

    /// Waits until the broker knows what the other members subscribe to, but only briefly, since one may be down.
    func awaitMembers(for broker: BrokerNode, logger: Logger) {
        let start = runtime.now - clockWait.load(ordering: .relaxed)
        runtime.wait(until: start + node.options.timeouts.longestElection, every: 2) {
            !node.isPending && node.isCurrent && hasEnteredItself || staysAlone || runtime.now >= start + leaderTimeout
        }
        guard !staysAlone else { return }
        let missing = broker.awaitRoutes(of: node.others, until: start + Self.absenceMilliseconds)
        guard !missing.isEmpty else { return }
        // They may only be starting later. An alarm follows if they stay down.
        logger.notice(
            "Some members are unreachable.",
            metadata: ["cluster.missing": "\(missing.sorted().joined(separator: ","))"])
    }

    /// Gives a node that is nearly ready a moment, so that it is ready when it says that it runs.
    func awaitCatchUp(of broker: BrokerNode) {
        let transient: [NodeState] = [.joining, .syncing, .catchingUp] + (node.isPending ? [] : [.discovering])
        runtime.wait(until: runtime.now + 2000, every: 2) { !broker.conditions.all.contains(where: transient.contains) }
    }

    /// A core on its own puts itself, and its cluster's name, into the state in the background. A replicant joins again.
    private var hasEnteredItself: Bool {
        let (state, own) = (node.store.state, node.options)
        guard own.role == .core else { return node.identity.joining.isEmpty }
        return node.hasOthers || state.isMember(own.name) && state.clusterName == own.clusterName
    }

    /// It waits for an operator, or for nodes that are not up.
    private var staysAlone: Bool { discovery?.isWaiting ?? (node.exclusion != nil) }

    /// Between the end of the broker's clients and its own.
    package func stop() {
        discovery?.stop()
        node.stop()
        mesh.stop()
    }
}
