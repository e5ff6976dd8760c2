import Buffers
package import Logging
package import Mesh
package import Storage
import Synchronization

/// Finds a node's cluster. A node on its own joins one, or founds it with the expected cores. A member keeps probing, to
/// find members that have moved and to notice a second cluster. [EMQX: cluster.discovery_strategy]
///
/// `@unchecked Sendable`: `prober` and `nextSplitCheck` belong to the queue, and `state` is under its lock.
package final class ClusterDiscovery: @unchecked Sendable {
    /// Addresses at which nodes may be; may block.
    package typealias Seeds = @Sendable () throws(DiscoveryFailure) -> [String]

    private struct State {
        var isEnabled = true
        var isStopped = false
        var lastResult = "not tried yet"
        /// The last attempt has found nothing that would end the node's waiting soon.
        var isWaiting = false
        var failure: String?
        /// Where nodes may be.
        var places: [ClusterAddress] = []
    }

    /// Milliseconds between attempts: of a pending node while the expected cores may be starting, and otherwise.
    private static let interval = (pending: 200, other: 2000)
    private static let startupTime: Int64 = 60_000
    private static let splitCheckInterval: Int64 = 4000

    package let strategy: String
    private let node: ClusterNode
    private let seeds: Seeds
    private let expectedCores: Int?
    private let reportSplit: @Sendable (_ otherNodes: [String]) -> Void
    private let logger: Logger
    private let files: any FileOperations
    private let queue: any TaskQueue
    private let state = Mutex(State())
    /// Exists while discovery is disabled, so that this outlives a restart.
    private let switchFile: String
    private let startedAt: Int64
    private var prober: SeedProber
    private var nextSplitCheck: Int64 = 0

    /// - Parameters:
    ///   - directory: the node's data directory.
    ///   - expectedCores: how many it takes to found a cluster; nil for all seeds, and with DNS for never.
    ///   - seeds: called for each attempt.
    ///   - reportSplit: gets the nodes that have answered from a second cluster; none if there is only one.
    package init(
        _ node: ClusterNode, strategy: String, directory: String, files: any FileOperations, expectedCores: Int?,
        logger: Logger,
        seeds: @escaping Seeds, reportSplit: @escaping @Sendable (_ otherNodes: [String]) -> Void
    ) {
        self.node = node
        self.strategy = strategy
        self.expectedCores = expectedCores
        self.seeds = seeds
        self.reportSplit = reportSplit
        self.logger = logger
        self.files = files
        queue = node.runtime.makeQueue("discovery")
        startedAt = node.runtime.now
        switchFile = directory + "/discovery-off"
        prober = SeedProber(node)
        if files.exists(switchFile) { setEnabled(false) }
    }

    package func start() { queue.async { self.run() } }

    package func stop() { state.withLock { $0.isStopped = true } }

    /// A node whose discovery is disabled stays on its own, and serves even if it was pending.
    package func setEnabled(_ isEnabled: Bool) {
        persist(isEnabled)
        state.withLock { state in
            guard exchange(&state.isEnabled, with: isEnabled) != isEnabled else { return }
            state.lastResult = isEnabled ? "not tried yet" : "switched off"
        }
        node.setWithdrawn(!isEnabled)
        if !isEnabled { node.endPending() }
    }

    private func persist(_ isEnabled: Bool) {
        do throws(StorageError) {
            if isEnabled {
                try files.removeFile(switchFile)
            } else if !files.exists(switchFile) {
                try files.replaceFile(switchFile, with: [])
            }
        } catch {
            logger.warning(
                "Cannot persist whether discovery is enabled; the next start will use the previous setting.",
                metadata: ["cluster.file": "\(switchFile)", "error": "\(error)"])
        }
    }

    /// Where a member that is down may be.
    package func places(of name: NodeName) -> [MeshAddress] {
        ClusterAddress.places(of: name.text, in: state.withLock { $0.places }, except: node.options.address)
    }

    package var isEnabled: Bool { state.withLock { $0.isEnabled } }
    package var lastResult: String { state.withLock { $0.lastResult } }
    /// The node is pending, and nothing that discovery has found will change that soon.
    package var isWaiting: Bool { node.isPending && state.withLock { $0.isWaiting } }
    /// Why the node is on its own although it has found others.
    package var failure: String? { node.hasOthers ? nil : state.withLock { $0.failure } }

    private func run() {
        guard !state.withLock({ $0.isStopped }) else { return }
        // A replicant that was removed while it was down has nothing of its own to lose.
        let isRemoved = node.options.role == .replicant && node.exclusion != nil
        if node.identity.joining.isEmpty, isRemoved || !node.hasOthers { findCluster() } else { watchCluster() }
        let isUrgent = node.isPending && failure == nil && node.runtime.now - startedAt < Self.startupTime
        queue.async(afterMilliseconds: isUrgent ? Self.interval.pending : Self.interval.other) { self.run() }
    }

    // MARK: On its own

    private func findCluster() {
        reportSplit([])
        guard isEnabled else {
            node.endPending()
            return state.withLock { $0.failure = nil }
        }
        let (options, lookup) = (node.options, lookUp())
        let addresses = try? lookup.get()
        if case .failure(let error) = lookup, !error.hasNoRecords {
            return state.withLock { $0.isWaiting = true }
        }
        let answers = prober.probe(addresses ?? [])
        let candidates = answers.values.compactMap(\.candidate)
        // A lone node is not the cluster while another one may be in it.
        let smallest = answers.values.contains(where: \.isUndecided) ? 2 : 0
        let chosen = DiscoveryChoice.choose(
            candidates.filter { $0.clusterSize >= smallest }, name: options.name, clusterName: options.clusterName,
            clusterSize: 1,
            joinsAny: node.isPending || options.role == .replicant)
        if let chosen { return join(chosen) }
        let reason = node.isPending ? foundIfPossible(answers) : nil
        if candidates.isEmpty, let address = answers.filter({ $0.value == .otherCookie }).keys.min() {
            return failed("\(MeshRefusal.cookie.explanation)\nNext: \(MeshRefusal.cookie.remedy)", via: address)
        }
        state.withLock { $0.failure = nil }
        guard addresses != nil else { return }
        if let reason {
            guard note("waiting to join or create the cluster: \(reason)") else { return }
            return logger.log(
                level: lacksExpectedCores ? .warning : .notice,
                "The node accepts no clients until it is in a cluster.", metadata: ["reason": "\(reason)"])
        }
        let names = Set(candidates.map(\.name)).sorted().joined(separator: ", ")
        _ = note(candidates.isEmpty ? "no other node responds" : "waiting for \(names) to join")
    }

    /// A DNS answer may list only some of the cores, and each such part would create a cluster.
    private var lacksExpectedCores: Bool { node.options.role == .core && strategy == "dns" && expectedCores == nil }

    /// - Returns: why the node stays pending.
    private func foundIfPossible(_ answers: [String: DiscoveryChoice.Answer]) -> String? {
        let options = node.options
        let decision: DiscoveryChoice.Founding =
            if options.role == .replicant {
                .wait("no core that belongs to a cluster responds")
            } else if lacksExpectedCores {
                .wait("DNS discovery creates a cluster only with cluster.expected_cores; set it to the number of cores")
            } else {
                DiscoveryChoice.founding(
                    answers, name: options.name, clusterName: options.clusterName, expectedCores: expectedCores)
            }
        switch decision {
        case .found:
            // A stop has cut the probes short.
            guard !node.isStopping else { return nil }
            logger.notice("The node is creating the cluster.")
            node.endPending()
            return nil
        case .awaitFounder(let name):
            state.withLock { $0.isWaiting = false }
            return "\(name) is creating it"
        case .wait(let reason):
            state.withLock { $0.isWaiting = true }
            return reason
        }
    }

    private func join(_ candidate: DiscoveryChoice.Candidate) {
        do throws(MetaFailure) {
            _ = try node.join(candidate.address, discards: false, isDiscovered: true)
            logger.notice("The node has discovered its cluster.", metadata: ["cluster.via": "\(candidate.name)"])
            state.withLock { state in
                state.failure = nil
                state.lastResult = "joined \(candidate.name)"
            }
        } catch { failed(error.description, via: candidate.name) }
    }

    private func failed(_ failure: String, via place: String) {
        state.withLock { $0.failure = "\(place): \(failure.prefix { $0 != "\n" })" }
        guard note(failure) else { return }
        logger.warning(
            "Cannot join the cluster; retrying.", metadata: ["cluster.via": "\(place)", "error": "\(failure)"])
    }

    // MARK: In a cluster

    private func watchCluster() {
        let (identity, now) = (node.identity, node.runtime.now)
        if !isEnabled { reportSplit([]) }
        let checksSplit = isEnabled && identity.joining.isEmpty && node.exclusion == nil && now >= nextSplitCheck
        let isWhole = node.others.isSubset(of: node.alive.keys) && identity.joining.isEmpty
        guard let addresses = isWhole && !checksSplit ? [] : try? lookUp().get() else { return }
        let places = addresses.compactMap(ClusterAddress.init)
        node.setDiscovered(identity.joining.isEmpty ? [] : places.map(\.text))
        state.withLock { state in
            if !places.isEmpty { state.places = places }
            if state.isEnabled { state.lastResult = "in a cluster" }
        }
        guard checksSplit else { return }
        nextSplitCheck = now + Self.splitCheckInterval
        // A node on its own joins by itself, or was taken out on purpose.
        let others = prober.probe(addresses).values.compactMap(\.candidate).filter {
            $0.clusterSize > 1 && $0.clusterID != node.identity.clusterID && $0.clusterName == node.options.clusterName
        }
        reportSplit(Set(others.map(\.name)).sorted())
    }

    /// Logs a failure.
    private func lookUp() -> Result<[String], DiscoveryFailure> {
        do throws(DiscoveryFailure) { return .success(try seeds()) } catch {
            if note(error.description) {
                logger.warning("Discovery found no nodes; retrying.", metadata: ["error": "\(error)"])
            }
            return .failure(error)
        }
    }

    /// - Returns: whether the result has changed.
    private func note(_ result: String) -> Bool { state.withLock { exchange(&$0.lastResult, with: result) != result } }
}
