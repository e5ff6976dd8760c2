package import Broker
import Buffers
package import Logging
package import Membership
import NodeConfig
import Storage
import Synchronization

/// Moves this node's clients to other nodes at a rate, and sends new ones there, until it is told to take clients again.
///
/// Thread-safe; what it does happens on a queue of its own.
package final class Evacuation: Sendable {
    private struct State {
        var order: EvacuationOrder?
        var phase = EvacuationPhase.none
        /// Until then the node must not be called.
        var hasStarted = false
        /// Distinguishes the ticks of an order from those of the previous one.
        var number: UInt64 = 0
        var startedAt: Int64 = 0
        var pace = EvictionPace(rate: 1)
        var moved = 0
        var targets: [String] = []
        var nextCheck: Int64 = 0
        var undelivered = 0
        var nextSinkCheck: Int64 = 0
        /// The node has left its cluster: load balancers should avoid it.
        var hasLeft = false
        /// It keeps its listeners closed for that, also after a restart. A node that has left under version 0.4 may not.
        var hasLeftClosed = false
        /// Its connected clients stay nevertheless.
        var keepsClients = false
        /// A `cluster leave` is in progress.
        var isLeaving = false
    }

    private static let tickMilliseconds = 100
    /// Between two checks of which nodes accept clients.
    private static let checkMilliseconds: Int64 = 5000
    private static let sinkCheckMilliseconds: Int64 = 500
    /// How long after its start a node waits to hear from the others.
    private static let startupMilliseconds: Int64 = 10_000

    let node: BrokerNode
    let cluster: ClusterNode?
    private let undelivered: @Sendable () -> Int
    private let file: EvacuationFile
    /// Exists while ``State/hasLeftClosed``.
    private let leftMarker: String
    /// Exists once the node was told to serve alone after it had left.
    private let aloneMarker: String
    /// `cluster.close_listeners`.
    let alwaysClosesListeners: Bool
    let logger: Logger
    private let queue: any TaskQueue
    private let state = Mutex(State())

    /// Resumes a drain that was active before the restart. Call it before the listeners open.
    /// - Parameters:
    ///   - hasLeft: whether the node has left a cluster that it would find again.
    ///   - undelivered: how many records sinks have that a stop would lose; a drained node has none.
    package init(
        _ node: BrokerNode, cluster: ClusterNode?, dataDirectory: String, hasLeft: Bool, closesListeners: Bool,
        undelivered: @escaping @Sendable () -> Int, logger: Logger
    ) {
        self.node = node
        self.cluster = cluster
        self.undelivered = undelivered
        file = EvacuationFile(path: dataDirectory + "/drain.json", files: node.files)
        queue = node.runtime.makeQueue("evacuation")
        self.logger = logger
        alwaysClosesListeners = closesListeners
        leftMarker = dataDirectory + "/left"
        aloneMarker = dataDirectory + "/alone"
        let isMarked = node.files.exists(leftMarker)
        let hasLeft = hasLeft && !node.files.exists(aloneMarker)
        state.withLock { state in
            state.hasLeft = hasLeft || isMarked
            state.hasLeftClosed = isMarked
        }
        cluster?.describeLoad { [weak self] in
            self?.load ?? NodeLoad(clients: 0, sessions: 0, availability: .available, addresses: [:])
        }
        cluster?.clients.acceptShedding { [weak self] in self?.shed($0) }
        cluster?.clients.acceptKicks { [weak node] clientID in
            // After a timeout the kick is still queued on its shard.
            do throws(ShardTimeout) {
                return try node.map { node throws(ShardTimeout) in try ClientAdministration(node).kick(clientID) }
                    ?? false
            } catch { return true }
        }
        do {
            guard let order = try file.read() else { return }
            logger.warning("The node is drained and accepts no clients. To accept them again: sluice ctl node undrain")
            carryOut(order)
        } catch {
            logger.error(
                "Cannot read the stored drain request; the node accepts clients.",
                metadata: ["error": "\(error)"])
        }
    }

    /// The node runs.
    package func start() {
        let number = state.withLock { state in
            state.hasStarted = true
            return state.number
        }
        queue.async { self.tick(number) }
    }

    /// Stops moving clients, also in ``handOver(until:)``.
    package func stop() { state.withLock { $0.number += 1 } }

    /// The process is to end: no order goes on, nobody comes in, and other nodes hear that this one takes no clients. The next start knows
    /// nothing of it.
    /// - Returns: where clients are to go, and the number by which ``isCurrent(_:)`` knows that.
    func close() -> (EvacuationOrder, number: UInt64) {
        let (order, number) = state.withLock { state in
            state.number += 1
            var order = state.order ?? EvacuationOrder()
            if order.keeps != nil { order = EvacuationOrder() }
            state.order = order
            state.phase = .evictingClients
            return (order, state.number)
        }
        node.redirection = Redirection(to: nil, isPermanent: order.isPermanent)
        node.setListening(false, for: .drain)
        return (order, number)
    }

    func isCurrent(_ number: UInt64) -> Bool { state.withLock { $0.number == number } }

    // MARK: Orders

    /// Starts a drain, or changes the active one. Blocks while the other nodes are asked.
    /// - Throws: when the clients would have nowhere to go.
    package func begin(_ order: EvacuationOrder) throws(ControlError) {
        var order = order
        order.closesListeners = order.closesListeners || alwaysClosesListeners
        let found = destinations(of: order)
        let missing = order.targets.filter { !found.names.contains($0) }
        guard missing.isEmpty else {
            throw ControlError(
                .notFound,
                "\(missing.joined(separator: ", ")): no such node that accepts clients\nNext: sluice ctl cluster status"
            )
        }
        guard found.isSomewhere else {
            throw ControlError(
                .conflict,
                "no other node accepts clients, so the clients of \(node.name) would have nowhere to go\n"
                    + "Next: start another node, or specify a server that accepts them: --redirect-to host:port")
        }
        if order.keeps == nil {
            do { try file.write(order) } catch {
                throw ControlError(.failed, "cannot write \(file.path): \(error)")
            }
        }
        carryOut(order, to: found.names)
        logger.notice(
            "Moving clients to other nodes.",
            metadata: ["drain.rate": "\(order.rate)", "drain.targets": "\(found.names.joined(separator: ","))"])
    }

    /// The node takes clients again.
    /// - Parameter hasLeft: it is no longer in its cluster, so load balancers should still avoid it.
    /// - Returns: false when it took them already.
    @discardableResult
    package func end(hasLeft: Bool = false) throws(ControlError) -> Bool {
        do { try file.remove() } catch { throw ControlError(.failed, "cannot remove \(file.path): \(error)") }
        if !hasLeft, status.hasLeft {
            do { try node.files.replaceFile(aloneMarker, with: []) } catch {
                throw ControlError(.failed, "cannot write \(aloneMarker): \(error)")
            }
        }
        if !hasLeft { try removeLeftMarker() }
        let was = state.withLock { state in
            defer {
                state.order = nil
                state.phase = .none
                state.number += 1
                state.hasLeft = hasLeft
                node.redirection = nil
                node.setListening(true, for: .drain)
            }
            return state.order != nil || state.hasLeft
        }
        if was, !hasLeft { logger.notice("The node accepts clients.") }
        return was
    }

    /// - Returns: false while the node leaves its cluster already.
    func beginLeaving() -> Bool {
        state.withLock { state in
            defer { state.isLeaving = true }
            return !state.isLeaving
        }
    }

    func endLeaving() { state.withLock { $0.isLeaving = false } }

    /// While the node is outside its cluster, it keeps its listeners closed until it joins one or is undrained.
    func markLeft(keepsClients: Bool) {
        state.withLock { state in
            state.hasLeft = true
            state.hasLeftClosed = true
            state.keepsClients = keepsClients
        }
        do { try node.files.replaceFile(leftMarker, with: []) } catch {
            logger.error(
                "Cannot record that the node has left; a restart will open its listeners.",
                metadata: ["file": "\(leftMarker)", "error": "\(error)"])
        }
    }

    /// The node is in a cluster again.
    func joined() throws(ControlError) {
        state.withLock { $0.hasLeft = false }
        try removeLeftMarker()
    }

    /// Notices that discovery has found a cluster again, or that a leave has failed. Call it periodically.
    func checkMembership() {
        guard state.withLock({ $0.hasLeftClosed && !$0.isLeaving }), let cluster, cluster.hasOthers,
            cluster.identity.joining.isEmpty
        else { return }
        do throws(ControlError) { try joined() } catch {
            logger.error("Cannot record that the node is in a cluster.", metadata: ["error": "\(error)"])
        }
    }

    /// Whether the clients of a node that has left stay connected.
    var keepsClients: Bool { state.withLock { $0.keepsClients } }

    private func removeLeftMarker() throws(ControlError) {
        guard state.withLock({ exchange(&$0.hasLeftClosed, with: false) }) else { return }
        do { try node.files.removeFile(leftMarker) } catch {
            throw ControlError(.failed, "cannot remove \(leftMarker): \(error)")
        }
    }

    /// Whether the listeners are closed while the node is outside its cluster.
    var closesListeners: Bool {
        alwaysClosesListeners || state.withLock { $0.hasLeftClosed || $0.order?.closesListeners == true }
    }

    /// Another node's request during a rebalance.
    /// - Returns: why it is refused.
    func shed(_ request: SheddingRequest) -> String? {
        guard state.withLock({ $0.order == nil }) else { return "it is being drained" }
        var order = EvacuationOrder()
        order.rate = max(1, Int(request.rate))
        order.targets = request.targets
        order.keeps = Int(clamping: request.keeps)
        carryOut(order, to: request.targets)
        return nil
    }

    // MARK: The work

    /// - Parameter targets: nodes that take clients, as far as that is known yet.
    private func carryOut(_ order: EvacuationOrder, to targets: [String] = []) {
        let (number, hasStarted) = state.withLock { state in
            state.number += 1
            if state.order == nil { state.moved = 0 }
            state.order = order
            state.phase = order.grace > 0 ? .waitingHealthCheck : .evictingClients
            state.startedAt = now
            state.pace = EvictionPace(rate: order.rate)
            state.nextCheck = 0
            state.nextSinkCheck = 0
            state.targets = targets
            return (state.number, state.hasStarted)
        }
        // New clients are refused even before the destinations are known.
        if order.grace == 0, node.redirection == nil {
            node.redirection = Redirection(to: nil, isPermanent: order.isPermanent)
        }
        if hasStarted { queue.async { self.tick(number) } }
    }

    private func tick(_ number: UInt64) {
        let current = state.withLock { state in
            state.number == number ? state.order.map { ($0, state.startedAt, state.nextCheck) } : nil
        }
        guard let (order, startedAt, nextCheck) = current else { return }
        let now = self.now
        let isWaiting = now < startedAt + Int64(order.grace) * 1000
        if !isWaiting {
            if now >= nextCheck { updateDestinations(order, number) }
            if let redirection = node.redirection { evict(order, number, redirection) }
        }
        queue.async(afterMilliseconds: Self.tickMilliseconds) { self.tick(number) }
    }

    /// While no other node accepts clients, this one does.
    private func updateDestinations(_ order: EvacuationOrder, _ number: UInt64) {
        let found = destinations(of: order)
        let isAlone = !found.isSomewhere && node.uptimeMilliseconds > Self.startupMilliseconds
        // Under the lock, so that an order that has ended meanwhile changes nothing.
        state.withLock { state in
            guard state.number == number else { return }
            state.targets = found.names
            state.nextCheck = now + Self.checkMilliseconds
            if isAlone {
                state.phase = .waitingTargets
            } else if state.phase == .waitingTargets {
                state.phase = .evictingClients
            }
            node.redirection = isAlone ? nil : Redirection(references: found.references, isPermanent: order.isPermanent)
            node.setListening(isAlone || !order.closesListeners, for: .drain)
        }
    }

    private func evict(_ order: EvacuationOrder, _ number: UInt64, _ redirection: Redirection) {
        let due = state.withLock { $0.pace.due(now: now) }
        let count = min(due, node.connectedClients - (order.keeps ?? 0))
        let gone = count > 0 ? node.redirectClients(atMost: count, redirection) : 0
        let left = node.connectedClients
        let isDone = left <= order.keeps ?? 0
        state.withLock { state in
            guard state.number == number else { return }
            state.moved += gone
            if !isDone { state.phase = .evictingClients }
        }
        guard isDone else { return }
        guard order.keeps != nil else { return awaitSinks(number) }
        do throws(ControlError) { try end() } catch {
            logger.error("The node could not resume accepting clients.", metadata: ["error": "\(error)"])
        }
    }

    /// The clients have gone. Their sessions are in the session log.
    private func awaitSinks(_ number: UInt64) {
        let now = self.now
        // Until they have been empty once: rules may listen to what the node says of itself.
        let (phase, nextCheck) = state.withLock { ($0.phase, $0.nextSinkCheck) }
        guard phase != .drained && now >= nextCheck else { return }
        let undelivered = undelivered()
        state.withLock { state in
            guard state.number == number else { return }
            state.undelivered = undelivered
            state.nextSinkCheck = now + Self.sinkCheckMilliseconds
            state.phase = undelivered > 0 ? .emptyingSinks : .drained
        }
    }

    struct Destinations {
        var names: [String] = []
        var references: [ListenerOptions.Kind: [String]] = [:]
        var isSomewhere: Bool { !names.isEmpty || !references.isEmpty }
    }

    /// Blocks for as long as other nodes take to answer, at most some seconds.
    func destinations(of order: EvacuationOrder) -> Destinations {
        guard order.addresses.isEmpty else {
            return Destinations(
                references: Dictionary(
                    uniqueKeysWithValues: ListenerOptions.Kind.allCases.map { ($0, order.addresses) }))
        }
        var found = Destinations()
        for other in cluster?.status().nodes ?? [] where !other.isSelf && other.isAlive {
            guard order.targets.isEmpty || order.targets.contains(other.member.name),
                let load = other.load, load.availability == .available
            else { continue }
            found.names.append(other.member.name)
            for (kind, address) in load.addresses {
                if let kind = ListenerOptions.Kind(rawValue: kind) {
                    found.references[kind, default: []].append(address)
                }
            }
        }
        return found
    }

    var now: Int64 { node.runtime.now }

    // MARK: Status

    package var status: EvacuationStatus {
        let state = state.withLock { $0 }
        return EvacuationStatus(
            phase: state.phase, order: state.order, clients: node.connectedClients, sessions: node.sessionCount,
            moved: state.moved, targets: state.targets,
            undelivered: state.phase == .emptyingSinks ? state.undelivered : 0,
            hasLeft: state.hasLeft && cluster?.hasOthers != true)
    }

    private var load: NodeLoad {
        let status = status
        return NodeLoad(
            clients: UInt64(status.clients), sessions: UInt64(status.sessions),
            availability: status.phase == .none
                ? node.conditions.state.admission == .accept ? .available : .unavailable
                : status.order?.keeps != nil ? .rebalancing : status.phase == .drained ? .drained : .draining,
            addresses: Dictionary(uniqueKeysWithValues: node.clientAddresses.map { ($0.key.rawValue, $0.value) }))
    }
}
