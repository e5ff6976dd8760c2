import Broker
import ConfigSchema
import Control
import Glibc
import Logging
import MQTTCodec

/// Installs a rule on one node that republishes the message events of the topics `t/#`, and subscribes to them.
final class EventWatcher {
    struct Event {
        let name: String
        let id: String
        let clientID: String
        let payload: String
        let reason: String
    }

    let client: TestClient
    private let directory = StoreDirectory()
    private let rules: RuleDeployment

    init(_ node: BrokerNode, port: Int, events: [String] = ["delivery_dropped", "message_dropped"]) throws {
        let topic = "events/\(port)"
        let sources = events.map { $0 == "publish" ? "\"t/#\"" : "\"$events/\($0)\"" }.joined(separator: ", ")
        let text = """
            version: 1
            rules:
              watch:
                sql: SELECT * FROM \(sources) WHERE topic =~ 't/#'
                actions:
                  - republish: {topic: \(topic), qos: 0, payload: "${event} ${id} ${clientid} ${payload} ${reason}"}
            """
        guard let file = fopen(directory.path + "/rules.yaml", "w") else { throw TestFailure("fopen: \(errno)") }
        fputs(text, file)
        fclose(file)
        var logger = Logger(label: "test")
        logger.logLevel = .error
        rules = try RuleDeployment(
            node: node,
            options: RuleDeployment.Options(
                paths: [directory.path], requiresPaths: true, testsOnLoad: .require, nodeName: node.name,
                dataDirectory: directory.path),
            environment: Environment(variables: [:]) { _ in nil }, logger: logger)
        let report = rules.load()
        guard report.isActive else { throw TestFailure("\(report.problems.map(\.headline))") }
        // Every shard answers after it has the rule.
        _ = rules.ruleStatuses
        client = try TestClient(port: port)
        client.connect("watcher-\(port)", cleanStart: true)
        client.subscribe(topic, qos: .atMostOnce)
        try pump([client], "the watcher has subscribed") { client.subacks == 1 }
    }

    var count: Int { client.state.messages.count }

    var events: [Event] {
        client.state.messages.map { message in
            let words = message.payload.split(separator: " ", omittingEmptySubsequences: false).map(String.init)
            return Event(name: words[0], id: words[1], clientID: words[2], payload: words[3], reason: words[4])
        }
    }

    func wait(for expected: Int) throws -> [Event] {
        try pump([client], "\(expected) events") { count >= expected }
        return events
    }
}
