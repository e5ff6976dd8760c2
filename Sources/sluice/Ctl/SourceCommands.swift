import ArgumentParser
import Control

struct SourceCommands: ParsableCommand {
    static let configuration = group("sources", "Subscriptions to other brokers that feed rules.", [List.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List sources.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.show(SourceOperations.list, Empty()) { sources in
                sources.lines(or: "No sources.") {
                    let reason = $0.statusReason.map { " (\($0))" } ?? ""
                    return "Source{id=\($0.id), status=\($0.status)\(reason), received=\($0.received)}"
                }
            }
        }
    }
}
