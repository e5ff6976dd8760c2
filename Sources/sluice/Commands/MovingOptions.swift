import ArgumentParser

/// Options of the commands that move clients between nodes; EMQX's names for them are taken too.
struct MovingOptions: ParsableArguments {
    @Option(
        name: [.long, .customLong("conn-evict-rate")], help: "With node drain and cluster rebalance: clients a second.")
    var rate: String?

    @Option(
        name: [.long, .customLong("migrate-to")],
        help: "With node drain: the nodes that take them, with commas between them.")
    var to: String?

    @Option(help: "With node drain: addresses for the clients instead of those of nodes.")
    var redirectTo: String?

    @Option(
        name: [.long, .customLong("wait-health-check")],
        help: "With node drain: seconds for load balancers to notice before the first client goes.")
    var grace: String?

    @Option(
        name: [.long, .customLong("rel-conn-threshold")],
        help: "With cluster rebalance: how many times the average a node may have.")
    var threshold: String?

    @Flag(help: "With node drain: have connections refused, for proxies without health checks.")
    var closeListeners = false

    @Flag(help: "With cluster rebalance, dlq replay and dlq purge: only say what would be done.")
    var dryRun = false

    @Flag(help: "With cluster leave: without moving the node's clients first.")
    var now = false

    @Flag(help: "With status: 0 only when the node takes clients.")
    var ready = false

    @Flag(help: "With node drain and cluster rebalance: come back when it is done.")
    var wait = false

    /// As the node reads them.
    var arguments: [String] {
        let values = [
            ("rate", rate), ("to", to), ("redirect-to", redirectTo), ("grace", grace), ("threshold", threshold),
        ]
        let flags = [
            ("close-listeners", closeListeners), ("dry-run", dryRun), ("now", now), ("ready", ready),
        ]
        return values.compactMap { name, value in value.map { "--\(name)=\($0)" } }
            + flags.filter(\.1).map { "--\($0.0)" }
    }
}
