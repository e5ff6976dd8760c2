import Access
import ArgumentParser
import Control

struct ClientCommands: ParsableCommand {
    static let configuration = group("clients", "List and kick clients.", [List.self, Show.self, Kick.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List clients.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(
                ClientOperations.list, { .init(filter: .init(), window: $0) }, cursor: \.cursor, empty: "No clients."
            ) { line($0, withNode: target.allNodes) }
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "Show a client.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The client's id.") var clientID: String

        func run(on node: NodeSession) throws {
            try node.show(ClientOperations.show, Target(id: clientID)) { client in
                let needsAttention = client.health?.state.needsAttention == true
                return line(client, withNode: false) + "\n" + (needsAttention ? client.health.section : "")
            }
        }
    }

    struct Kick: NodeCommand {
        static let configuration = command("kick", "End a client's connection and session, on any node.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The client's id.") var clientID: String

        func run(on node: NodeSession) throws { try node.change(ClientOperations.kick, Target(id: clientID)) }
    }

    private static func line(_ client: ClientRecord, withNode: Bool) -> String {
        let fields: [(String, Any?)] = [
            ("username", client.username?.escaped ?? "undefined"), ("peername", client.peername),
            ("clean_start", client.cleanStart),
            ("keepalive", client.keepalive), ("session_expiry_interval", client.sessionExpiryInterval),
            ("subscriptions", client.subscriptionsCnt),
            ("inflight", client.inflightCnt), ("mqueue_len", client.mqueueLen), ("awaiting_rel", client.awaitingRelCnt),
            ("delivered_msgs", client.deliveredMsgs), ("enqueued_msgs", client.enqueuedMsgs),
            ("dropped_msgs", client.mqueueDropped),
            ("connected", client.connected), ("created_at", client.createdAt), ("connected_at", client.connectedAt),
            ("node", withNode ? client.node : nil), ("health", client.health.wordForTerminal),
        ]
        return
            "Client(\(client.clientid.escaped)\(fields.compactMap { name, value in value.map { ", \(name)=\($0)" } }.joined()))"
    }
}

struct SubscriptionCommands: ParsableCommand {
    static let configuration = group(
        "subscriptions", "List and change subscriptions.", [List.self, Show.self, Add.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List subscriptions.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            try node.list(
                ClientOperations.subscriptions, { .init(filter: .init(), window: $0) }, cursor: \.cursor,
                empty: "No subscriptions."
            ) {
                line($0) + (target.allNodes ? " node:\($0.node)" : "")
            }
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "List a client's subscriptions.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: "The client's id.") var clientID: String

        func run(on node: NodeSession) throws {
            try node.show(ClientOperations.subscriptionsOfClient, Target(id: clientID)) {
                $0.lines(or: "No subscriptions.", line)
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

    private static func line(_ entry: SubscriptionRecord) -> String {
        "\(entry.clientid.escaped) -> topic:\(entry.topic.escaped) qos:\(entry.qos) nl:\(entry.nl) rh:\(entry.rh) rap:\(entry.rap)"
    }
}
