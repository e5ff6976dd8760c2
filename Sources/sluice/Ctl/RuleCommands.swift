import Access
import ArgumentParser
import Buffers
import Control
import RuleFiles

struct RuleCommands: ParsableCommand {
    static let configuration = group(
        "rules", "The running rules and their generations.",
        [
            List.self, Show.self, State.self, Forget.self, Enable.self, Disable.self, Reload.self, History.self,
            Rollback.self,
        ])

    struct List: NodeCommand {
        static let configuration = command("list", "List rules.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            let health = HealthLookup(.rule, on: node)
            func judged(_ listing: RuleOperations.Listing) throws -> RuleOperations.Listing {
                var listing = listing
                listing.rules = try listing.rules.map { try health.adding(to: $0) }
                return listing
            }
            func summed(_ all: Gathered<RuleOperations.Listing>) throws -> RuleOperations.Listing {
                let parts = Dictionary(grouping: all.values.flatMap(\.rules), by: \.id)
                var listing = try node.client.run(RuleOperations.list, Empty())
                listing.rules = listing.rules.map {
                    $0.withCounters(of: parts[$0.id] ?? [], missingNodes: all.missingNodes)
                }
                return listing
            }
            // The text has no counters.
            try node.show(
                RuleOperations.list, Empty(), completing: judged, json: \.rules, merging: node.isJSON ? summed : nil
            ) { listing in
                let shown = ShortForm.naming(among: listing.rules.map(\.id))
                let rules = listing.rules.listed(or: listing.missing.isEmpty ? "No rules." : nil) {
                    "Rule{id=\(shown($0.id)), name=\(ShortForm.naming($0.name)), enabled=\($0.enable), descr=\($0.description)}"
                } row: {
                    [
                        Cell("Rule", shown($0.id)),
                        Cell("Name", $0.name == $0.id ? nil : ShortForm.naming($0.name), .minor),
                        Cell("Enabled", flag: $0.enable), Cell("Health", $0.health.word),
                        Cell("From", $0.firstFilter, .minor),
                        Cell("Description", $0.description, .text),
                    ]
                }
                return rules
                    + listing.missing.sorted(by: <).lines {
                        ShortForm.naming("\($0.key) cannot run on this node: \($0.value)")
                    }
            }
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "Show a rule and its counters.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The rule's id, or the name of a webhook or an archive.") var id: String

        func run(on node: NodeSession) throws {
            let health = HealthLookup(.rule, on: node)
            func summed(_ all: Gathered<RuleRecord>) throws -> RuleRecord {
                try node.client.run(RuleOperations.show, Target(id: id))
                    .withCounters(of: all.values, missingNodes: all.missingNodes)
            }
            try node.show(
                RuleOperations.show, Target(id: id), completing: { try health.adding(to: $0) }, merging: summed,
                text: \.details)
        }
    }

    struct State: NodeCommand {
        static let configuration = command("state", "Show a stateful rule's keys, open windows and firing alerts.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The rule's id.") var id: String
        @Option(help: "Show only this key: a plain string, or a JSON array of several values.") var key: String?
        @Option(help: "How many keys to list; firing alerts come first.") var limit = 20

        func run(on node: NodeSession) throws {
            try node.show(RuleStateOperations.show, .init(id: id, key: key, limit: limit)) { $0.details(of: key) }
        }
    }

    struct Forget: NodeCommand {
        static let configuration = command(
            "forget", "Make a stateful rule forget a key: its alert is resolved, and its windows give their rows.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The rule's id.") var id: String
        @Argument(
            help:
                "The key as rules state shows it, or its client id or topic. Exits with 4 if the rule does not have it."
        ) var key: String

        func run(on node: NodeSession) throws { try node.change(ForgetKeyOperations.forget, .init(id: id, key: key)) }
    }

    struct Enable: NodeCommand {
        static let configuration = command("enable", "Enable a rule that was created through the API.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The rule's id, or the name of a webhook.") var id: String

        func run(on node: NodeSession) throws {
            try node.change(RuleObjectOperations.enable, .init(key: ObjectKey(kind: .rule, name: id), enable: true))
        }
    }

    struct Disable: NodeCommand {
        static let configuration = command("disable", "Disable a rule that was created through the API.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The rule's id, or the name of a webhook.") var id: String

        func run(on node: NodeSession) throws {
            try node.change(RuleObjectOperations.enable, .init(key: ObjectKey(kind: .rule, name: id), enable: false))
        }
    }

    struct Reload: NodeCommand {
        static let configuration = command("reload", "Reload the node's rule files.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(RuleOperations.reload, Empty()) { (($0.warnings ?? []) + [$0.summary]).lines { $0 } }
        }
    }

    struct History: NodeCommand {
        static let configuration = command("history", "List the rule generations.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(RuleOperations.history, Empty()) { generations in
                generations.listed(or: "No generations.") { entry in
                    let isActive = entry.generation == generations[0].generation
                    return [
                        Cell("Generation", "\(entry.generation)" + (isActive ? " (active)" : "")),
                        Cell("Time", Text.shortTime(Text.time(entry.time * 1000))), Cell("By", entry.by),
                        Cell("Added", count: entry.added.count, .minor),
                        Cell("Changed", count: entry.changed.count, .minor),
                        Cell("Removed", count: entry.removed.count, .minor), Cell("Note", entry.note, .text),
                    ]
                }
            }
        }
    }

    struct Rollback: NodeCommand {
        static let configuration = command("rollback", "Roll back to an earlier generation of the rules.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The generation's number; see rules history.") var generation: UInt64

        func run(on node: NodeSession) throws {
            try node.show(RuleOperations.rollBack, .init(generation: generation)) {
                $0.lines.isEmpty
                    ? "Nothing has changed: the active generation \($0.generation) is identical to \(generation).\n"
                    : "Generation \($0.generation), a copy of \(generation), is committed and active.\n"
                        + $0.lines + ($0.queuedRows ?? []).lines(\.message)
            }
        }
    }
}

extension RuleOperations.Change {
    /// One per object.
    var lines: String {
        ShortForm.naming(added.lines { "+ \($0)" } + changed.lines { "~ \($0)" } + removed.lines { "- \($0)" })
    }
}

extension RuleRecord {
    fileprivate var firstFilter: String? { from.first.map { from.count > 1 ? "\($0) and \(from.count - 1) more" : $0 } }

    fileprivate var details: String {
        func section(_ title: String, _ lines: [String]) -> String {
            lines.isEmpty ? "" : "\(title):\n" + lines.lines { "  \($0)" }
        }
        let places = [
            "condition": "an action's condition: ", "template": "an action's template: ",
            "republish": "a republish: ", "state": "its state: ",
        ]
        let sections: [(String, [String])] = [
            ("Id", [ShortForm.naming(id)]), ("Name", [ShortForm.naming(name)]), ("Description", [description]),
            ("Enabled", ["\(enable)"]),
            ("File", [origin]),
            ("SQL", sql.split(separator: "\n").map(String.init)),
            (stateKind == nil ? "Holds back by" : "State", options),
            ("Metrics", Self.metricNames.compactMap { name in metrics[name].map { "\(name.padded(to: 24)): \($0)" } }),
            ("Problems on this node", problems), ("Warnings", warnings ?? []),
            (
                "Last error",
                lastError.map { ["\(Text.time($0.at)) \(places[$0.part] ?? "")\($0.error): \($0.message)"] + $0.place }
                    ?? []
            ),
            ("Last unusable value", lastUnusable?.lines ?? []),
        ]
        let memory = remembers.sorted { $0.key < $1.key }.map {
            "\($0.key.padded(to: 24)): \(Text.count($0.value.keys, "key")), \($0.value.forgotten) forgotten"
        }
        let letters = deadLetters.map { "Dead letters:\n\(Self.lines($0))\n" } ?? ""
        let head = sections.map(section).joined() + "Actions:\n" + actions.lines(Self.lines)
        return head + letters + section("Remembers", memory) + health.section
    }

    private static func lines(_ action: Action) -> String {
        "- Name: \(ShortForm.naming(action.name))\n  success: \(action.success), failed: \(action.failed), dropped: \(action.dropped), queued: \(action.queued)"
            + (action.skipped.map { ", skipped: \($0)" } ?? "")
    }
}

extension RuleRecord.UnusableValue {
    fileprivate var lines: [String] {
        ["\(Text.time(at)) \(message)", topic.map { "topic \($0)" }].compactMap { $0?.escaped }
    }
}

extension RuleRecord.LastError {
    fileprivate var place: [String] {
        let parts = [clientid.map { "client \($0)" }, topic.map { "topic \($0)" }].compactMap { $0 }
        return parts.isEmpty ? [] : [parts.joined(separator: ", ").escaped]
    }
}

extension RuleStateOperations.State {
    fileprivate func details(of key: String?) -> String {
        var facts = [
            ("Status", "\(status) on \(node)" + (problem.map { ": \($0)" } ?? "")), ("Keys", "\(keys), \(bytes) bytes"),
        ]
        if kind == "window" { facts.append(("Open windows", "\(openWindows)")) }
        if kind == "sustained" { facts.append(("Pending", "\(pending)")) }
        if kind == "sustained" || kind == "silent" { facts.append(("Firing", "\(firing)")) }
        facts += [
            ("Inputs", "\(inputs), \(queuedBytes) bytes queued"),
            ("Results", "\(results), \(resultBytes) bytes queued"),
        ]
        facts += rejected.filter { $0.value > 0 }.sorted(by: <).map { ("Rejected", "\($0.value) \($0.key)") }
        if draining > 0 { facts.append(("Draining", draining.counting("earlier version"))) }
        let listing = entries.listed(or: key.map { "There is no key \"\($0)\"." } ?? "No keys to list.") { entry in
            let next = entry.status == "firing" ? "next row" : "due"
            let times = [entry.since.map { " since \(Text.time($0))" }, entry.due.map { ", \(next) \(Text.time($0))" }]
            return "\(entry.key.escaped)  \(entry.status)\(times.compactMap { $0 }.joined())  \(entry.values.text)"
        } row: {
            [
                Cell("Key", $0.key), Cell("Status", $0.status),
                Cell("Since", $0.since.map { Text.shortTime(Text.time($0)) }),
                Cell("Due", $0.due.map { Text.shortTime(Text.time($0)) }), Cell("Values", $0.values.text, .text),
            ]
        }
        return options.lines { $0 } + facts.lines { "\($0.padded(to: 13)): \($1)" } + listing
    }
}
