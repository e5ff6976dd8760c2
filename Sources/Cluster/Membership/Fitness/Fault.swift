/// What a node does for its cluster.
package struct Duties: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Being ready, and having clients.
    package static let serve = Duties(rawValue: 1 << 0)
    /// Being given a vote. A voter keeps the one that it has.
    package static let vote = Duties(rawValue: 1 << 1)
    /// Leading either Raft log, and with it running MQTT sources and stateful rules.
    package static let lead = Duties(rawValue: 1 << 2)
    /// Sending an action's replicated rows.
    package static let lease = Duties(rawValue: 1 << 3)
}

/// A reason why a node should not have some of its duties.
package struct Fault: Sendable, Equatable, CustomStringConvertible {
    /// The worst first. The names are part of the protocol and of the API.
    package enum Kind: String, Sendable, CaseIterable {
        case diskFailed = "disk_failed"
        case diskFull = "disk_full"
        case diskStalled = "disk_stalled"
        case stalled
        case unlinked
        case cutOff = "cut_off"
        case stale
        case lagging
        case clock
        /// The nodes that it has lost may have a quorum, or may be dead. It is not ready, but keeps its clients.
        case isolated
    }

    package let kind: Kind
    /// May name files.
    package let detail: String
    /// Describes the pauses that may have caused it; empty without any.
    package var pauses = ""

    package init(_ kind: Kind, _ detail: String = "") {
        self.kind = kind
        self.detail = detail
    }

    package var description: String { (detail.isEmpty ? kind.summary : "\(kind.summary) (\(detail))") + cause }
    /// Without the detail.
    package var summary: String { kind.summary + cause }
    package var remedy: String { pauses.isEmpty ? kind.remedy : Delays.pauseRemedy }

    private var cause: String { pauses.isEmpty ? "" : ", probably because \(pauses)" }
}

extension Fault.Kind {
    /// The duties that it rules out.
    package var duties: Duties {
        switch self {
        case .diskFailed, .diskFull, .diskStalled, .stalled, .unlinked, .cutOff, .stale: [.serve, .vote, .lead, .lease]
        // Raft uses only the monotonic clock.
        case .clock: [.serve, .lead, .lease]
        // Clients are served from the leader's store.
        case .lagging: [.lead, .lease]
        case .isolated: []
        }
    }

    /// Whether a node that keeps being paused looks as if it had this fault.
    var mayResultFromPauses: Bool {
        switch self {
        case .stalled, .unlinked, .cutOff, .stale, .lagging, .isolated: true
        case .diskFailed, .diskFull, .diskStalled, .clock: false
        }
    }

    /// Milliseconds for which it must last before the node acts on it.
    var delay: Int64 {
        switch self {
        case .lagging, .isolated: 0
        case .diskFailed, .cutOff: 1000
        case .diskFull, .diskStalled, .stalled, .unlinked, .stale: 2000
        // The clocks of a fleet are not corrected at the same moment.
        case .clock: 7000
        }
    }

    package var summary: String {
        switch self {
        case .diskFailed: "its storage has failed"
        case .diskFull: "its disk is full"
        case .diskStalled: "its disk has stalled"
        case .stalled: "one of its shard threads has stalled"
        case .unlinked: "its link to a running node is broken"
        case .cutOff: "it is cut off from the session log's leader"
        case .stale: "it is not applying the cluster's changes"
        case .lagging: "its session store is more than 10 seconds behind the leader's"
        case .clock: "its clock is wrong"
        case .isolated: "it has lost contact with most cores, which may be serving without it"
        }
    }

    package var remedy: String {
        switch self {
        case .diskFailed: "check its disk, and read its log output"
        case .diskFull: "free space on its disk"
        case .diskStalled: "check its disk"
        case .stalled: "check its CPU and memory, and restart it if the fault stays"
        case .unlinked, .cutOff, .isolated:
            "check the network and the firewall at the cluster ports, in both directions"
        case .stale, .lagging: "stop no other core; check its disk, CPU and network"
        case .clock: "synchronize its clock"
        }
    }
}

/// What a node has concluded about itself.
package struct FitnessVerdict: Sendable, Equatable {
    /// Those that have lasted, the worst first.
    package var faults: [Fault] = []
    /// The duties that it has left to other nodes.
    package var suspended: Duties = []

    package init() {}

    package func has(_ kind: Fault.Kind) -> Bool { faults.contains { $0.kind == kind } }
}

extension [Fault] {
    var duties: Duties { reduce([]) { $0.union($1.kind.duties) } }
}
