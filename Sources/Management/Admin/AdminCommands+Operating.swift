import Broker
import ConfigSchema
import JSONTree

/// Routes, retained messages, listeners and the log, by EMQX's names.
extension AdminCommands {
    static let operatingCommands: [Command] = [
        Command(name: "topics list", arguments: "", summary: "List what is subscribed to, and on which nodes") {
            c, _ throws(AdminError) in
            c.topics(c.node.routes)
        },
        Command(name: "topics show", arguments: "<Topic>", summary: "Show on which nodes a filter is subscribed to") {
            c, a throws(AdminError) in
            let filter = try one(a, "topics show <Topic>")
            let found = c.node.routes.filter { $0.filter.utf8.elementsEqual(filter.utf8) }
            guard !found.isEmpty else { throw .notFound("Not Found.") }
            return c.topics(found)
        },
        Command(name: "retainer info", arguments: "", summary: "Show how many messages are retained") {
            c, _ throws(AdminError) in
            let count = c.node.retainedCount
            return Result(
                text: "Number of retained messages: \(count)\n", data: .object(["retained_messages": .integer(count)]))
        },
        Command(name: "retainer topics", arguments: "[<Filter>]", summary: "List topics with a retained message") {
            c, a throws(AdminError) in
            guard a.count <= 1 else { throw .usage("usage: sluice ctl retainer topics [<Filter>]") }
            let topics = a.first.map { c.node.retainedTopics(matching: $0) } ?? c.node.retainedTopics
            return Result(
                text: topics.map { "\($0.escaped)\n" }.joined(), data: .array(topics.map { .string($0) }))
        },
        Command(
            name: "retainer clean", arguments: "<Filter>",
            summary: "Delete retained messages on all nodes; # is everything"
        ) { c, a throws(AdminError) in
            let count = c.node.deleteRetained(matching: try one(a, "retainer clean <Filter>"))
            return Result(text: "\(count) deleted\n", data: .object(["deleted": .integer(count)]))
        },
        Command(
            name: "listeners stop", arguments: "<type:name>", summary: "Close a listener, and its connections"
        ) { c, a throws(AdminError) in
            try c.setListening(false, try one(a, "listeners stop <type:name>"), "Stop", "listener successfully.")
        },
        Command(name: "listeners start", arguments: "<type:name>", summary: "Open a listener again") {
            c, a throws(AdminError) in
            try c.setListening(true, try one(a, "listeners start <type:name>"), "Started", "listener successfully.")
        },
        Command(name: "listeners restart", arguments: "<type:name>", summary: "End a listener's connections") {
            c, a throws(AdminError) in
            let id = try one(a, "listeners restart <type:name>")
            _ = try c.setListening(false, id, "", "")
            return try c.setListening(true, id, "Restarted", "listener successfully.")
        },
        Command(
            name: "log set-level", arguments: "debug|info|notice|warning|error",
            summary: "Log more, or less, until the node starts again"
        ) { c, a throws(AdminError) in
            let names = LogSettings.Level.allCases.map(\.rawValue).joined(separator: "|")
            guard let level = LogSettings.Level(rawValue: try one(a, "log set-level \(names)")) else {
                throw .usage("usage: sluice ctl log set-level \(names)")
            }
            LogSettings.Level.current = level
            return Result(text: "\(level.rawValue)\n", data: .object(["level": .string(level.rawValue)]))
        },
    ]

    private func topics(_ routes: [BrokerNode.Route]) -> Result {
        Result(
            text: routes.isEmpty
                ? "No topics.\n"
                : routes.flatMap { route in route.nodes.map { "\(route.filter.escaped) -> \($0)\n" } }.joined(),
            data: .array(
                routes.map {
                    .object(["topic": .string($0.filter), "nodes": .array($0.nodes.map { .string($0) })])
                }))
    }

    private func setListening(
        _ isListening: Bool, _ id: String, _ before: String, _ behind: String
    ) throws(AdminError) -> Result {
        guard node.setListening(isListening, id) else {
            throw .notFound("Invalid listener: \(id)\nNext: sluice ctl listeners lists them")
        }
        return Result(text: "\(before) \(id) \(behind)\n", data: .object(["result": .string("ok")]))
    }
}
