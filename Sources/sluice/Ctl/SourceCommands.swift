import ArgumentParser
import Control

struct SourceCommands: ParsableCommand {
    static let configuration = group("sources", "Subscriptions to other brokers that feed rules.", [List.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List sources.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(SourceOperations.list, Empty()) { sources in
                sources.listed(or: "No sources.") {
                    [
                        Cell("Source", $0.id), Cell("Status", $0.status), Cell("Received", count: $0.received),
                        Cell("Dropped", count: $0.dropped), Cell("Sessions lost", count: $0.sessionsLost, .minor),
                        Cell("Reason", $0.statusReason, .text),
                    ]
                }
            }
        }
    }
}
