/// How far it is, in EMQX's words where there are some.
package enum EvacuationPhase: String, ControlMessage, CaseIterable {
    case none = "disabled"
    case waitingHealthCheck = "waiting_health_check"
    case evictingClients = "evicting_conns"
    /// No client is left; sinks still deliver their messages.
    case emptyingSinks = "waiting_sinks"
    /// No other node takes clients at the moment, so this one does.
    case waitingTargets = "waiting_recipients"
    /// No client is left, and none is accepted.
    case drained = "prohibiting"
}

package struct EvacuationStatus: Sendable {
    package var phase: EvacuationPhase
    package var order: EvacuationOrder?
    /// Connected now.
    package var clients: Int
    /// Including those of offline clients.
    package var sessions: Int
    package var moved: Int
    /// Nodes that take clients.
    package var targets: [String]
    /// Records that the sinks have to deliver; 0 while clients are being moved.
    package var undelivered: Int
    package var hasLeft: Bool

    /// Its clients are sent to other nodes, or are about to be.
    package var isDraining: Bool { phase != .none && phase != .waitingTargets }
}
