import ConfigSchema

/// What one node knows about a listener.
package struct ListenerFacts: ControlMessage {
    package struct Certificate: ControlMessage {
        /// False while it only expires soon.
        package var isInvalid: Bool
        package var problem: String
        package var remedy: String
    }

    /// By an operator, or because the node takes no clients.
    package var isStopped = false
    /// After a leave, or with `cluster.close_listeners`.
    package var isClosedByNode = false
    /// Why its socket cannot be opened.
    package var socketError: String?
    /// Why it refuses every login.
    package var closedBy: String?
    package var connections = 0
    /// Nil for no limit.
    package var maxConnections: Int?
    /// Refused connections, as failures.
    package var refusals = Outcomes()
    /// An address that was refused lately, because it is no trusted proxy.
    package var untrustedPeer: String?
    /// Nil unless a certificate needs attention.
    package var certificate: Certificate?
    /// Seconds since 1970; nil without TLS.
    package var certificateExpiresAt: Int?
}

extension Health {
    package static func ofListener(_ id: String, _ cluster: ClusterFacts<ListenerFacts>) -> Health {
        let problem = worst(on: cluster) { $0.problem(id) }
        let validity = cluster.all.compactMap(\.certificateExpiresAt).min().map {
            " Its own certificate is valid until \(Timestamp.rfc3339(milliseconds: Int64($0) * 1000).prefix(10))."
        }
        return (problem ?? Health(.working, "It is listening, and has room for connections." + (validity ?? "")))
            .lacking(cluster.missingNodes)
    }
}

extension ListenerFacts {
    fileprivate func problem(_ id: String) -> Health? {
        guard !isClosedByNode else {
            return Health(
                .stopped, "Its node has closed it, because that node cannot serve in its cluster.",
                next: "It reopens once the cause is gone: sluice ctl cluster status")
        }
        guard !isStopped else {
            return Health(
                .stopped, "It was stopped, or its node is not taking clients.",
                next: "Check the node with sluice ctl status, or run: sluice ctl listeners start \(id)")
        }
        return Health.worst([refusal, certificateProblem, capacityProblem].compactMap { $0 })
    }

    private var refusal: Health? {
        if let socketError {
            return Health(
                .cannotListen, "Its socket cannot be opened: \(socketError).", detail: socketError,
                next: "Free the address; the node tries again every second.")
        }
        return closedBy.map {
            Health(.noAuthenticator, "It refuses every client: \($0).", next: "Create or enable an authenticator.")
        }
    }

    private var certificateProblem: Health? {
        certificate.map {
            Health(
                $0.isInvalid ? .certificateInvalid : .certificateExpiring, $0.problem.asSentence,
                next: $0.remedy.asSentence)
        }
    }

    private var capacityProblem: Health? {
        let raise = "Raise the listener's max_connections, or add a node."
        if let limit = maxConnections, connections >= limit {
            return Health(.connectionLimit, "It has reached its limit of \(limit) connections.", next: raise)
        }
        if let untrustedPeer {
            return Health(
                .connectionsRefused,
                "It has refused \(untrustedPeer) within the last minute, which is not a trusted proxy.",
                next: "If that is your proxy, add it to proxy_trusted_addresses on each node, and restart them.")
        }
        if refusals.recentFailures > 0 {
            return Health(
                .connectionsRefused, "It has refused connections within the last minute.",
                next: "Check its max_connections, max_connections_per_address and proxy_trusted_addresses.")
        }
        guard let limit = maxConnections, connections >= limit - limit / 10 else { return nil }
        return Health(.nearConnectionLimit, "It uses 90% or more of its \(limit) connections.", next: raise)
    }
}
