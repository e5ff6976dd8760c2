import Access
import ArgumentParser
import Buffers
import Control

struct QueueCommands: ParsableCommand {
    static let configuration = group(
        "queues", "The backlogs of actions, rules and persistent sessions.",
        [List.self, DiscardCommand.self], default: List.self)

    struct List: NodeCommand {
        static let configuration = command("list", "List the cluster's large queues, and when each will be full.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            let list = try node.client.run(QueueOperations.list, Empty())
            try node.print(list, text: list.table + list.totals)
            guard let gap = list.gap else { return }
            Problems.print(line: gap)
            throw ExitCode(1)
        }
    }
}

extension QueueList {
    private static let maxLines = 5

    fileprivate var table: String {
        queues.listed(or: gap == nil ? "No large queues." : "No large queues were reported.") {
            [
                Cell("Queue", $0.name), Cell("Kind", $0.kind.rawValue),
                Cell("Node", budgets.count + missingNodes.count > 1 ? $0.node ?? "replicated" : nil),
                Cell("Rows", count: $0.rows),
                Cell("Dead letters", count: $0.deadLetters > 0 ? $0.deadLetters : nil), Cell("Size", $0.bytes.asSize),
                Cell("Capacity", $0.capacityBytes?.asSize ?? "unknown"),
                Cell("Oldest", $0.oldestAgeMs?.asDuration ?? "unknown"),
                Cell("Forecast", $0.forecast),
            ]
        }
    }

    fileprivate var totals: String {
        var text = ""
        if let sessions, sessions.count > 0 {
            text += "Persistent sessions: \(sessions.messages.counting("message")) queued for \(sessions.count).\n"
        }
        return text
            + budgets.lines {
                let parts = [$0.freeBytes?.asSize, $0.freeRows?.counting("row")].compactMap(\.self)
                return
                    "Free budget on \($0.node.escaped): \(parts.isEmpty ? "unknown" : parts.joined(separator: ", "))."
            }
    }

    /// The section of `status`, which is empty without a large queue.
    var summary: String {
        guard !queues.isEmpty else { return "" }
        let rest = queues.count > Self.maxLines ? ["For all: sluice ctl queues list"] : []
        return "Large queues:\n"
            + (lines.prefix(Self.maxLines) + rest + [gap].compactMap(\.self)).lines { "  \($0.escaped)" }
    }
}

extension NodeSession {
    /// Returns nil if the node runs an earlier version, as it does between an upgrade and its restart.
    func queues() throws -> QueueList? {
        do {
            return try client.run(QueueOperations.list, Empty())
        } catch let error where error.kind == .notFound {
            return nil
        }
    }
}
