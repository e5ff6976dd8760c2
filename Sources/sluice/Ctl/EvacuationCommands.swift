import ArgumentParser
import Buffers
import Control

struct EvacuationCommands: ParsableCommand {
    static let configuration = group(
        "node",
        "Move this node's clients: drain [--rate | --conn-evict-rate] [--to | --migrate-to] [--redirect-to] [--grace | --wait-health-check] [--close-listeners] [--wait].",
        [Status.self, Drain.self, Undrain.self])

    struct Status: NodeCommand {
        static let configuration = command(
            "status", "Show whether the node accepts clients, and the progress of a drain.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws { try node.show(EvacuationOperations.status, Empty(), text: details) }
    }

    struct Drain: NodeCommand {
        static let configuration = command("drain", "Move the node's clients, and redirect new ones, to other nodes.")
        @OptionGroup var target: NodeTarget
        @OptionGroup var pace: EvictionPace
        @Option(name: [.long, .customLong("migrate-to")], help: "The target nodes, separated by commas.")
        var to: String?
        @Option(help: "Addresses to redirect clients to, instead of the nodes' own.") var redirectTo: String?
        @Option(
            name: [.long, .customLong("wait-health-check")],
            help: "Seconds to wait for load balancers before the first client is moved.") var grace = 0
        @Flag(help: "Refuse connections, for proxies without health checks.") var closeListeners = false

        func run(on node: NodeSession) throws {
            func list(_ text: String?) -> [String]? { text?.split { $0 == "," || $0 == " " }.map(String.init) }
            var status = try node.client.run(
                EvacuationOperations.drain,
                .init(
                    rate: pace.clientsPerSecond(), to: list(to), redirectTo: list(redirectTo), grace: grace,
                    closeListeners: closeListeners))
            let warning = status.warning
            var (fewest, lastProgress) = (Int.max, ContinuousClock.now)
            try pace.waitIfWanted {
                status = try node.client.run(EvacuationOperations.status, Empty())
                guard status.state != .drained, status.state != .none else { return nil }
                if status.undelivered < fewest || status.undelivered == 0 {
                    (fewest, lastProgress) = (status.undelivered, .now)
                }
                guard .now - lastProgress < .seconds(10) else {
                    throw ControlError(
                        .rejected,
                        "the clients have moved, but stalled actions have \(status.undelivered.counting("queued row")), which a stop would lose\n"
                            + "Next: sluice ctl actions list shows which; start their receivers, or stop the node anyway"
                    )
                }
                return "\(status.state.rawValue): \(status.clients.counting("client")), \(status.moved) moved"
                    + (status.undelivered > 0 ? ", \(status.undelivered.counting("row")) queued" : "")
            }
            status.warning = warning
            try node.print(status, text: details(status) + (warning.map { "Warning: \($0)\n" } ?? ""))
        }
    }

    struct Undrain: NodeCommand {
        static let configuration = command("undrain", "Accept clients again.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(EvacuationOperations.undrain, Empty()) {
                $0.note == nil ? "The node accepts clients.\n" : "The node already accepts clients.\n"
            }
        }
    }

    private static func details(_ status: EvacuationOperations.Status) -> String {
        var fields: [(name: String, value: (any CustomStringConvertible)?)] = []
        if let rate = status.rate {
            let targets = status.to.isEmpty ? "no node at the moment" : status.to.joined(separator: ", ")
            fields = [
                ("state", status.state.rawValue), ("moved", status.moved), ("rate", "\(rate)/s"), ("to", targets),
            ]
        }
        fields += [("clients", status.clients), ("sessions", status.sessions)]
        if status.undelivered > 0 { fields.append(("in sinks", Text.count(status.undelivered, "row"))) }
        if status.stored > 0 {
            fields.append(
                ("on disk", "\(status.stored.counting("row, which survives", "rows, which survive")) a restart"))
        }
        return "\(status.node) \(sentence(status))\n" + Text.fields(width: 8, fields)
    }

    private static func sentence(_ status: EvacuationOperations.Status) -> String {
        switch status.state {
        case .none:
            status.available ? "accepts clients." : "reports to load balancers that it has left its cluster."
        case .waitingHealthCheck:
            "is waiting for load balancers to see that it is unavailable; its clients stay until then."
        case .evictingClients: "is moving its clients to other nodes."
        case .emptyingSinks:
            "has no clients; a stop would lose the undelivered rows in its sinks.\nNext: sluice ctl actions list"
        case .waitingTargets: "accepts clients because no other node does; they move as soon as one does."
        case .drained: "has no clients and accepts none.\nNext: sluice ctl node undrain, to accept clients again"
        }
    }
}

/// Options of the commands that move clients.
struct EvictionPace: ParsableArguments {
    @Option(name: [.long, .customLong("conn-evict-rate")], help: "Clients per second, such as 500 or 500/s.") var rate:
        String?
    @Flag(help: "Wait for completion.") var wait = false

    func clientsPerSecond() throws(ControlError) -> Int? {
        guard let rate else { return nil }
        guard let number = Int(rate.hasSuffix("/s") ? rate.dropLast(2) : rate[...]) else {
            throw ControlError(.invalid, "--rate must be clients per second, from 1/s to 1000000/s, not \"\(rate)\"")
        }
        return number
    }

    /// Shows the progress on a terminal.
    /// - Parameter remaining: what is still to be done; nil when it is done.
    func waitIfWanted(_ remaining: () throws -> String?) rethrows {
        let progress = ProgressLine()
        defer { progress.clear() }
        while wait, let text = try remaining() {
            progress.show(text)
            blockingSleep(seconds: 0.3)
        }
    }
}
