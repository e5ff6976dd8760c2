package import Broker
import JSONTree
import NodeConfig
import RowQueue
import Topics

/// The topics whose messages are counted. Each is one setting for all nodes, so concurrent changes do not overwrite each
/// other. [ADR-0074]
package enum TopicMetricOperations {
    package struct Selection: ControlMessage {
        /// Nil for all.
        package var topic: String?

        package init(topic: String?) { self.topic = topic }
    }

    static let all: [any AnyControlOperation] = [list, add, remove, reset]

    /// This node's counts.
    package static let list = ControlOperation<Selection, [TopicMetrics.Status]>.query("topic_metrics.list") {
        plane, _, selection in
        let statuses = plane.node.topicMetrics.statuses
        guard let topic = selection.topic else { return statuses }
        guard let status = statuses.first(where: { ByteString($0.topic) == ByteString(topic) }) else {
            throw notRegistered
        }
        return [status]
    }.unredacted

    /// Sets this node's counts to zero.
    package static let reset = ControlOperation<Selection, [TopicMetrics.Status]>.change(
        "topic_metrics.reset", audit: { $0.topic ?? "" }
    ) { plane, caller, selection in
        plane.node.topicMetrics.reset(selection.topic, wall: plane.node.runtime.read().wall)
        return try list.body(plane, caller, selection)
    }.with(peerTimeout: .seconds(4))

    package static let add = ControlOperation<Target, Done>.change("topic_metrics.add", audit: \.id) {
        plane, caller, topic in
        guard !topic.id.isEmpty else { throw ControlError(.rejected, "the topic is empty") }
        // The configuration would replace a reference, and so read the host's files.
        guard TopicOptions.isCountable(topic.id), !topic.id.utf8.contains("${".utf8) else {
            throw ControlError(.invalid, "expected \(TopicOptions.countableTopic) or ${")
        }
        guard keys(of: topic.id, in: plane.settings.active).isEmpty else {
            throw ControlError(.alreadyExists, "the topic is already registered")
        }
        let key = "topic_metrics.api_" + String(stableHash(text: topic.id), radix: 16)
        func isFull() -> Bool { plane.settings.active.mqtt.topics.counted.count >= TopicOptions.maxCounted }
        do {
            _ = try change([key: JSONValue.string(topic.id).text], plane, caller)
        } catch let error as ControlError where error.kind == .rejected && isFull() {
            throw tooMany
        }
        // Another node may have given the last place away meanwhile, and each node keeps the topic that it saw first.
        guard isFull(), try lacksRoom(for: topic.id, plane, caller) else { return Done() }
        _ = try change([key: nil], plane, caller)
        throw tooMany
    }

    package static let remove = ControlOperation<Target, Done>.change("topic_metrics.del", audit: \.id) {
        plane, caller, topic in
        var changes: [String: String?] = [:]
        func remainingKeys() -> [String] { plane.settings.preview(changes).map { keys(of: topic.id, in: $0) } ?? [] }
        for key in keys(of: topic.id, in: plane.settings.active) { changes.updateValue(nil, forKey: key) }
        guard !changes.isEmpty else { throw notRegistered }
        // An empty topic hides an entry of the configuration file.
        for key in remainingKeys() { changes[key] = "\"\"" }
        guard remainingKeys().isEmpty else {
            throw ControlError(.readOnly, "an environment variable sets the topic\nNext: remove that variable")
        }
        return try change(changes, plane, caller)
    }

    private static let notRegistered = ControlError(
        .notFound, "the topic is not registered\nNext: POST /api/v5/mqtt/topic_metrics")

    private static let tooMany = ControlError(
        .tooLarge, "at most \(TopicOptions.maxCounted) topics can be registered\nNext: delete one")

    /// Whether some node counts the most topics that it can, and not this one.
    private static func lacksRoom(for topic: String, _ plane: ControlPlane, _ caller: Caller) throws -> Bool {
        try plane.gather(list, Selection(topic: nil), as: caller).answers.contains { node in
            node.value.count >= TopicOptions.maxCounted
                && !node.value.contains { ByteString($0.topic) == ByteString(topic) }
        }
    }

    private static func keys(of topic: String, in configuration: BrokerConfiguration) -> [String] {
        configuration.mqtt.topics.counted.filter { ByteString($0.value) == ByteString(topic) }
            .map { "topic_metrics." + $0.key }
    }

    private static func change(_ changes: [String: String?], _ plane: ControlPlane, _ caller: Caller) throws -> Done {
        try SettingsOperations.changeLive(changes, plane, as: caller)
        return Done()
    }
}
