import Broker
import Cluster
import JSONTree

/// Moving clients off this node.
extension AdminCommands {
    private static let drainUsage =
        "node drain [--rate <N>/s] [--to <Node>,…] [--redirect-to <host:port>,…] [--grace <seconds>] [--close-listeners] [--wait]"

    static let nodeCommands: [Command] = [
        Command(
            name: "node status", arguments: "", summary: "Show whether the node takes clients, and how far a drain is"
        ) {
            c, _ throws(AdminError) in c.nodeStatus()
        },
        Command(
            name: "node drain", arguments: "[--rate <N>/s] [--to <Node>,…] [--wait] …",
            summary: "Send the node's clients to other nodes, and new ones too"
        ) { c, a throws(AdminError) in try c.drain(a) },
        Command(name: "node undrain", arguments: "", summary: "Take clients again") { c, _ throws(AdminError) in
            let was = try c.evacuation.end()
            return Result(
                text: was ? "The node takes clients.\n" : "The node takes clients already.\n",
                data: .object(["result": .string("ok")]))
        },
    ]

    private func drain(_ arguments: [String]) throws(AdminError) -> Result {
        let options = try CommandOptions(
            arguments, allowed: ["rate", "to", "redirect-to", "grace", "close-listeners"], usage: Self.drainUsage)
        try options.noWords()
        var order = EvacuationOrder()
        order.rate = try options.rate("rate") ?? order.rate
        order.targets = options.list("to")
        order.addresses = options.list("redirect-to")
        order.grace = try options.number("grace", 0...86_400) ?? 0
        order.closesListeners = options.has("close-listeners")
        guard order.targets.isEmpty || order.addresses.isEmpty else {
            throw .usage("--to names nodes, --redirect-to addresses: one of them says where clients go")
        }
        if let wrong = order.addresses.first(where: { !Self.isServerReference($0) }) {
            throw .usage("\"\(wrong)\" is no address: write host:port, and [address]:port for IPv6")
        }
        try evacuation.begin(order)
        return nodeStatus()
    }

    /// What clients can make something of: a name, or a name or address with its port. [MQTT5 §4.11]
    private static func isServerReference(_ text: String) -> Bool {
        let isName = !text.isEmpty && text.allSatisfy { $0.isLetter || $0.isNumber || $0 == "." || $0 == "-" }
        return isName || ClusterAddress(text)?.text == text
    }

    func nodeStatus() -> Result {
        let status = evacuation.status
        var lines: [(String, String)] = []
        if let order = status.order {
            lines = [("state", status.phase.rawValue), ("moved", "\(status.moved)"), ("rate", "\(order.rate)/s")]
            let targets = order.addresses.isEmpty ? status.targets : order.addresses
            lines.append(("to", targets.isEmpty ? "nobody at the moment" : targets.joined(separator: ", ")))
        }
        lines += [("clients", "\(status.clients)"), ("sessions", "\(status.sessions)")]
        if status.undelivered > 0 { lines.append(("in sinks", "\(status.undelivered) records")) }
        let stored = status.phase == .drained ? rules.undelivered.onDisk : 0
        if stored > 0 { lines.append(("on disk", "\(stored) records, which sinks get after a restart, too")) }
        return Result(
            text: "\(node.name) \(sentence(status))\n" + lines.map { "  \(padded($0.0, 8)): \($0.1)\n" }.joined(),
            data: data(status))
    }

    private func sentence(_ status: EvacuationStatus) -> String {
        switch status.phase {
        case .none:
            status.hasLeft ? "takes clients, and tells load balancers that it left its cluster." : "takes clients."
        case .waitingHealthCheck: "tells load balancers to look elsewhere; its clients stay until then."
        case .evictingClients: "sends its clients to other nodes."
        case .waitingTakeover: "has no clients; they may still take their sessions along."
        case .evictingSessions: "has no clients, and sends the sessions of those that are away to other nodes."
        case .emptyingSinks:
            "has no clients; a stop would lose what its sinks have not delivered yet.\nNext: sluice ctl sinks list"
        case .waitingTargets: "takes clients, since no other node does; they go as soon as one does."
        case .drained: "has no clients and takes none.\nNext: sluice ctl node undrain, when it is to take them again"
        }
    }

    private func data(_ status: EvacuationStatus) -> JSONValue {
        .object([
            "node": .string(node.name), "state": .string(status.phase.rawValue),
            "available": .boolean(status.unavailability == nil), "clients": .integer(status.clients),
            "sessions": .integer(status.sessions), "moved": .integer(status.moved),
            "undelivered": .integer(status.undelivered),
            "rate": status.order.map { .integer($0.rate) } ?? .null,
            "to": .array(
                (status.order?.addresses.isEmpty ?? true ? status.targets : status.order?.addresses ?? []).map {
                    .string($0)
                }),
        ])
    }
}
