import Access
import ArgumentParser
import Control

struct ClientCommands: ParsableCommand {
    static let configuration = group("clients", "List and kick clients.", [List.self, Show.self, Kick.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List clients.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(ClientOperations.list, { .init(filter: .init(), window: $0) }, cursor: \.cursor) { clients in
                clients.listed(or: "No clients.") {
                    line($0, withNode: target.allNodes)
                } row: {
                    [
                        Cell("Client", $0.clientid), Cell("Node", target.allNodes ? $0.node : nil),
                        Cell("User", $0.username, .minor), Cell("State", $0.connected ? "connected" : "offline"),
                        Cell("Health", $0.health.word), Cell("Address", $0.peername, .minor),
                        Cell("Queued", count: $0.mqueueLen, .minor), Cell("Dropped", count: $0.mqueueDropped, .minor),
                        Cell("Subscriptions", count: $0.subscriptionsCnt, .minor),
                    ]
                }
            }
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "Show a client.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The client's id.") var clientID: String

        func run(on node: NodeSession) throws {
            try node.show(ClientOperations.show, Target(id: clientID)) { client in
                let refusals = client.refusals.section()
                guard !Terminal.isForPeople() else { return details(client) + refusals }
                let needsAttention = client.health?.state.needsAttention == true
                return line(client, withNode: false) + "\n" + (needsAttention ? client.health.section : "") + refusals
            }
        }
    }

    struct Kick: NodeCommand {
        static let configuration = command("kick", "End a client's connection and session, on any node.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The client's id.") var clientID: String

        func run(on node: NodeSession) throws { try node.change(ClientOperations.kick, Target(id: clientID)) }
    }

    private static func fields(
        _ client: ClientRecord, time: (Int) -> String
    ) -> [(name: String, value: (any CustomStringConvertible)?)] {
        [
            ("peername", client.peername), ("clean_start", client.cleanStart), ("keepalive", client.keepalive),
            ("session_expiry_interval", client.sessionExpiryInterval), ("subscriptions", client.subscriptionsCnt),
            ("inflight", client.inflightCnt), ("mqueue_len", client.mqueueLen), ("awaiting_rel", client.awaitingRelCnt),
            ("delivered_msgs", client.deliveredMsgs), ("enqueued_msgs", client.enqueuedMsgs),
            ("dropped_msgs", client.mqueueDropped), ("connected", client.connected),
            ("created_at", time(client.createdAt)), ("connected_at", client.connectedAt.map(time)),
        ]
    }

    private static func line(_ client: ClientRecord, withNode: Bool) -> String {
        let values = fields(client) { "\($0)" }.compactMap { name, value in value.map { ", \(name)=\($0)" } }
        return
            "Client(\(client.clientid.escaped), username=\(client.username?.escaped ?? "undefined")\(values.joined())"
            + (withNode ? ", node=\(client.node))" : ")")
    }

    private static func details(_ client: ClientRecord) -> String {
        "\(client.clientid.escaped)\n"
            + Text.fields(width: 24, [("username", client.username)] + fields(client) { Text.time($0) })
            + client.health.fields(width: 24)
    }
}

struct SubscriptionCommands: ParsableCommand {
    static let configuration = group(
        "subscriptions", "List and change subscriptions.", [List.self, Show.self, Add.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List subscriptions.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(ClientOperations.subscriptions, { .init(filter: .init(), window: $0) }, cursor: \.cursor) {
                text($0, withNode: target.allNodes)
            }
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "List a client's subscriptions.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The client's id.") var clientID: String

        func run(on node: NodeSession) throws {
            try node.show(ClientOperations.subscriptionsOfClient, Target(id: clientID)) {
                text($0, withNode: false)
            }
        }
    }

    struct Add: NodeCommand {
        static let configuration = command("add", "Subscribe a client, which may be offline.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The client's id.") var clientID: String
        @Argument(help: "The topic filter.") var topic: String
        @Argument(help: "0, 1 or 2.") var qos = 0

        func run(on node: NodeSession) throws {
            try node.show(
                ClientOperations.subscribe, .init(id: clientID, subscriptions: [.init(topic: topic, qos: qos)])
            ) { _ in "ok\n" }
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("del", "Unsubscribe a client.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The client's id.") var clientID: String
        @Argument(help: "The topic filter.") var topic: String

        func run(on node: NodeSession) throws {
            try node.change(ClientOperations.unsubscribe, .init(id: clientID, topics: [topic]))
        }
    }

    private static func text(_ subscriptions: [SubscriptionRecord], withNode: Bool) -> String {
        subscriptions.listed(or: "No subscriptions.") {
            "\($0.clientid.escaped) -> topic:\($0.topic.escaped) qos:\($0.qos) nl:\($0.nl) rh:\($0.rh) rap:\($0.rap)"
                + (withNode ? " node:\($0.node)" : "")
        } row: {
            let options = [
                $0.nl == 0 ? nil : "no local", $0.rap == 0 ? nil : "retain as published",
                $0.rh == 0 ? nil : "retain handling \($0.rh)",
            ]
            return [
                Cell("Client", $0.clientid), Cell("Node", withNode ? $0.node : nil), Cell("Filter", $0.topic),
                Cell("QoS", count: $0.qos), Cell("Options", options.compactMap(\.self).joined(separator: ", "), .text),
            ]
        }
    }
}
