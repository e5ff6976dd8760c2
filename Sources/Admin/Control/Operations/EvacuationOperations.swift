import Broker
import Membership

/// Moving clients between nodes.
package enum EvacuationOperations {
    package struct Status: ControlMessage {
        package var node: String
        package var state: EvacuationPhase
        /// Whether load balancers should send clients here.
        package var available: Bool
        package var clients: Int
        package var sessions: Int
        package var moved: Int
        /// Rows that a stop would lose.
        package var undelivered: Int
        /// Rows that a drained node's sinks have on disk.
        package var stored: Int
        /// Clients per second.
        @Nullable package var rate: Int?
        package var to: [String]
        /// Only in the answer to a drain.
        package var warning: String?
    }

    package struct DrainRequest: ControlMessage {
        package var rate: Int?
        /// Node names.
        package var to: [String]?
        /// Addresses for the clients instead of those of nodes.
        package var redirectTo: [String]?
        /// Seconds before the first client goes.
        package var grace: Int?
        package var closeListeners: Bool?

        package init(
            rate: Int? = nil, to: [String]? = nil, redirectTo: [String]? = nil, grace: Int? = nil,
            closeListeners: Bool? = nil
        ) {
            self.rate = rate
            self.to = to
            self.redirectTo = redirectTo
            self.grace = grace
            self.closeListeners = closeListeners
        }
    }

    package struct RebalanceRequest: ControlMessage {
        /// How many times the average a node may have.
        package var threshold: Double?
        package var rate: Int?
        package var dryRun: Bool?

        package init(threshold: Double? = nil, rate: Int? = nil, dryRun: Bool? = nil) {
            self.threshold = threshold
            self.rate = rate
            self.dryRun = dryRun
        }
    }

    package struct Plan: ControlMessage {
        package var dryRun: Bool
        package var average: Int
        package var moves: Int
        package var recipients: [String]
        package var clients: [String: Int]
        package var donors: [Donor]
    }

    package struct Donor: ControlMessage {
        package var node: String
        package var clients: Int
        package var goal: Int
    }

    static let all: [any AnyControlOperation] = [status, drain, undrain, rebalance]

    package static let status = ControlOperation<Empty, Status>.query("node.status") { plane, _, _ in
        let status = plane.evacuation.status
        let addresses = status.order?.addresses ?? []
        return Status(
            node: plane.node.name, state: status.phase, available: !status.isDraining && !status.hasLeft,
            clients: status.clients,
            sessions: status.sessions, moved: status.moved, undelivered: status.undelivered,
            stored: status.phase == .drained ? plane.rules.active.undelivered.stored : 0, rate: status.order?.rate,
            to: addresses.isEmpty ? status.targets : addresses)
    }

    package static let drain = ControlOperation<DrainRequest, Status>.change("node.drain") { plane, caller, request in
        var order = EvacuationOrder()
        order.rate = try rate(request.rate)
        (order.targets, order.addresses) = (request.to ?? [], request.redirectTo ?? [])
        (order.grace, order.closesListeners) = (request.grace ?? 0, request.closeListeners == true)
        guard (0...86_400).contains(order.grace) else {
            throw ControlError(.invalid, "--grace must be a number from 0 to 86400")
        }
        guard order.targets.isEmpty || order.addresses.isEmpty else {
            throw ControlError(
                .invalid, "--to (nodes) and --redirect-to (addresses) cannot be combined: specify one of them")
        }
        if let wrong = order.addresses.first(where: { !isServerReference($0) }) {
            throw ControlError(
                .invalid, "\"\(wrong)\" is not a valid address: write host:port, and [address]:port for IPv6")
        }
        try plane.evacuation.begin(order)
        var result = try status.body(plane, caller, Empty())
        if !plane.evacuation.closesListeners {
            result.warning =
                "its listeners stay open, so a load balancer without health checks, such as nginx, keeps sending it clients"
                + " that it refuses: add --close-listeners, or set cluster.close_listeners"
        }
        return result
    }

    package static let undrain = ControlOperation<Empty, Done>.change("node.undrain") { plane, _, _ in
        defer { plane.listenerGate.update(plane) }
        let wasDrained = try plane.evacuation.end()
        guard let exclusion = plane.cluster?.exclusion else {
            return Done(note: wasDrained ? nil : "it already accepts clients")
        }
        throw ControlError(
            .conflict,
            "the node is not drained, but accepts no clients: \(exclusion.explanation)\nNext: sluice ctl cluster join <Node>"
        )
    }

    package static let rebalance = ControlOperation<RebalanceRequest, Plan>.change(
        "cluster.rebalance", audit: { $0.dryRun == true ? "dry run" : "" }
    ) { plane, _, request in
        guard (1...1000).contains(request.threshold ?? 1.1) else {
            throw ControlError(
                .invalid, "--threshold must be a multiple of the average number of clients per node, such as 1.1")
        }
        let result = try plane.evacuation.rebalance(
            threshold: request.threshold ?? 1.1, rate: rate(request.rate), isDryRun: request.dryRun == true)
        guard result.failures.isEmpty else {
            let lines = result.failures.sorted { $0.key < $1.key }.map { "\n\($0.key): \($0.value)" }
            throw ControlError(
                .rejected, "not all nodes are moving clients:\(lines.joined())\nNext: sluice ctl cluster status")
        }
        let plan = result.plan
        return Plan(
            dryRun: request.dryRun == true, average: Int(clamping: plan.average), moves: Int(clamping: plan.moves),
            recipients: plan.recipients,
            clients: result.clients.mapValues { Int(clamping: $0) },
            donors: plan.donors.map {
                Donor(node: $0.name, clients: Int(clamping: $0.clients), goal: Int(clamping: $0.goal))
            })
    }

    private static func rate(_ rate: Int?) throws(ControlError) -> Int {
        guard let rate else { return EvacuationOrder().rate }
        guard (1...1_000_000).contains(rate) else {
            throw ControlError(.invalid, "--rate must be clients per second, from 1/s to 1000000/s")
        }
        return rate
    }

    /// A host name, or a name or address with its port. [MQTT5 §4.11]
    private static func isServerReference(_ text: String) -> Bool {
        let isName = !text.isEmpty && text.allSatisfy { $0.isLetter || $0.isNumber || $0 == "." || $0 == "-" }
        return isName || ClusterAddress(text)?.text == text
    }
}
