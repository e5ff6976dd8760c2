import ArgumentParser

/// Options of the `dlq` and `sinks` commands.
struct DeliveryOptions: ParsableArguments {
    @Option(help: "With dlq: only dead letters of this sink.")
    var sink: String?

    @Option(help: "With dlq: only dead letters whose cause contains this text.")
    var cause: String?

    @Option(help: "With dlq: only dead letters from this time on; a duration such as 2h, or an RFC 3339 time.")
    var since: String?

    @Option(help: "With dlq: only dead letters up to this time.")
    var until: String?

    @Option(help: "With dlq show: how many of the latest, up to 1000 (default 10).")
    var limit: String?

    @Option(help: "With sinks test: the row to send, a JSON object.")
    var row: String?

    /// As the node reads them.
    var arguments: [String] {
        [("sink", sink), ("cause", cause), ("since", since), ("until", until), ("limit", limit), ("row", row)]
            .compactMap { name, value in value.map { "--\(name)=\($0)" } }
    }
}
