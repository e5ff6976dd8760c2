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
                    let reason = $0.statusReason.map { " (\($0))" } ?? ""
                    let losses = [("dropped", $0.dropped), ("sessions_lost", $0.sessionsLost)]
                        .filter { $0.1 > 0 }.map { ", \($0)=\($1)" }.joined()
                    return "Source{id=\($0.id), status=\($0.status)\(reason), received=\($0.received)\(losses)}"
                } row: {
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
