import Access
import ArgumentParser
import Control
import FoundationEssentials

struct PublishCommand: NodeCommand {
    static let configuration = command("publish", "Publish a message.")
    @OptionGroup var target: NodeTarget
    @Argument(help: "The topic.") var topic: String
    @Argument(help: "The payload; - reads it from standard input.") var payload: String
    @Option(help: "0, 1 or 2.") var qos = 0
    @Flag(help: "Retain the message.") var retain = false
    @Flag(help: "Take the payload as JSON, and encode it in the topic's declared format.") var encode = false
    @Option(help: ArgumentHelp("With --encode: 2 takes protobuf's standard JSON. Default: 1.", valueName: "1|2"))
    var ruleVersion: Int?

    func run(on node: NodeSession) throws {
        let bytes = payload == "-" ? Data(try Input.file("/dev/stdin", failure: .rejected)) : Data(payload.utf8)
        var request = PublishRequest(
            topic: topic, payload: bytes.base64EncodedString(), payloadEncoding: .base64, qos: qos, retain: retain)
        request.encode = encode ? true : nil
        request.version = ruleVersion
        let result = try node.client.run(MessageOperations.publish, [request]).first
        let hint = "; add --encode to encode it"
        guard let result, let id = result.id else {
            let reason = (result?.message ?? "") + (result?.warning == nil ? "" : hint)
            throw ControlError(.rejected, "the message was not published: \(reason)")
        }
        let warning = result.warning.map { "Warning: \($0)\(hint).\n" } ?? ""
        try node.print(
            result, text: "Published \(id)\(result.reasonCode == nil ? "" : "; it has no subscribers").\n" + warning)
    }
}

struct TopicCommands: ParsableCommand {
    static let configuration = group("topics", "Subscribed topic filters and their nodes.", [List.self, Show.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List the subscribed filters of all nodes.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws { try node.show(MessageOperations.routes, .init(), text: lines) }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "Show the nodes that have subscribers to a filter.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The topic filter.") var topic: String

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.routes, .init(filter: topic), text: lines)
        }
    }

    private static func lines(_ routes: [MessageOperations.Route]) -> String {
        routes.filter { !$0.nodes.isEmpty }.listed(or: "No topics.") { route in
            route.nodes.map { "\(route.topic.escaped) -> \($0)" }.joined(separator: "\n")
        } row: {
            [Cell("Filter", $0.topic), Cell("Nodes", $0.nodes.joined(separator: ", "), .text)]
        }
    }
}

struct RetainerCommands: ParsableCommand {
    static let configuration = group("retainer", "Retained messages.", [Info.self, Topics.self, Clean.self])

    struct Info: NodeCommand {
        static let configuration = command("info", "Show how many messages are retained.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.retainedCount, Empty()) {
                "Number of retained messages: \($0.retainedMessages)\n"
            }
        }
    }

    struct Topics: NodeCommand {
        static let configuration = command("topics", "List topics with a retained message.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "Only topics that this filter matches.") var filter: String?

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.retainedTopics, .init(filter: filter)) { topics in
                topics.listed(or: Terminal.isForPeople() ? "No retained messages." : nil, line: \.escaped) {
                    [Cell("Topic", $0)]
                }
            }
        }
    }

    struct Clean: NodeCommand {
        static let configuration = command("clean", "Delete retained messages on all nodes.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "A topic filter; # matches all topics.") var filter: String

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.deleteRetained, Target(id: filter)) { "\($0.deleted) deleted\n" }
        }
    }
}

struct DelayedCommands: ParsableCommand {
    static let configuration = group("delayed", "Delayed messages.", [Status.self, List.self, Delete.self])

    struct Status: NodeCommand {
        static let configuration = command("status", "Show the number of delayed messages.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.delayedSummary, Empty()) {
                Text.fields(
                    width: 22, indent: "",
                    [
                        ("enable", $0.enable), ("messages", $0.messages),
                        ("max_delayed_messages", $0.maxDelayedMessages), ("bytes", $0.bytes),
                        ("max_delayed_bytes", $0.maxDelayedBytes),
                    ])
            }
        }
    }

    struct List: NodeCommand {
        static let configuration = command("list", "List delayed messages.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(MessageOperations.delayed, Empty()) { messages in
                messages.listed(or: "No delayed messages.") {
                    [
                        Cell("Message", $0.msgid), Cell("Topic", $0.topic), Cell("Due", Text.shortTime($0.expectedAt)),
                        Cell("From", $0.fromClientid, .minor), Cell("QoS", count: $0.qos, .minor),
                        Cell("Retain", flag: $0.retain, .minor), Cell("Bytes", count: $0.payloadBytes, .minor),
                    ]
                }
            }
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("delete", "Delete delayed messages.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "A message id or a topic.") var message: String

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.deleteDelayed, Target(id: message)) { "\($0.deleted) deleted\n" }
        }
    }
}

struct ExclusiveCommands: ParsableCommand {
    static let configuration = group("exclusive", "Exclusive subscriptions.", [List.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List the exclusive subscriptions of all nodes.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(MessageOperations.exclusive, Empty()) { all in
                all.listed(or: "No exclusive subscriptions.") {
                    "topic:\($0.topic.escaped) -> ClientId:\($0.clientid.escaped)"
                } row: {
                    [Cell("Filter", $0.topic), Cell("Client", $0.clientid)]
                }
            }
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command(
            "delete", "Release an exclusive subscription so that another client can take it.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The topic filter.") var topic: String

        func run(on node: NodeSession) throws { try node.change(MessageOperations.deleteExclusive, Target(id: topic)) }
    }
}
