import Broker
import ConfigSchema
import Control

/// The counters of single topics, summed over the nodes.
enum TopicMetricRoutes {
    struct Topic: ControlMessage {
        var topic: String
    }

    struct Reset: ControlMessage {
        var topic: String?
        var action: String
    }

    struct Metrics: ControlMessage {
        var topic: String
        var createTime: String
        var resetTime: String?
        var metrics: [String: Double] = [:]
    }

    private typealias Operations = TopicMetricOperations
    private static let base = "/mqtt/topic_metrics"

    static let all = routes.map { $0.with(\.notFoundCode, "TOPIC_NOT_FOUND") }

    private static let routes: [Route] = [
        .get(base, "List the registered topics with their counters") {
            sum(try $0.gather(Operations.list, .init(topic: nil)))
        },
        .send(.post, base, "Register a topic, whose messages are then counted", body: Topic.self, handler: register),
        .raw(.put, base, "Reset the counters of one topic, or of all; action is reset", .administer) { request in
            let reset = try request.decode(Reset.self)
            guard reset.action == "reset" else { throw ControlError(.rejected, "\"action\" must be \"reset\"") }
            let topics = sum(try request.broadcast(Operations.reset, .init(topic: reset.topic)))
            return HTTPReply(body: try reset.topic == nil ? ControlJSON.encode(topics) : ControlJSON.encode(topics[0]))
        }.with(\.bodyType, Reset.self),
        .get(base + "/{topic}", "Show a topic's counters") { try show($0["topic"], $0) },
        .change(.delete, base + "/{topic}", "Stop counting a topic's messages") {
            try $0.run(Operations.remove, Target(id: $0["topic"]))
        },
    ]

    private static func register(_ request: APIRequest, _ body: Topic) throws -> Metrics {
        do throws(ControlError) { try request.run(Operations.add, Target(id: body.topic)) } catch {
            switch error.kind {
            case .invalid, .alreadyExists: throw APIError(400, "BAD_TOPIC", error.message)
            case .tooLarge: throw APIError(409, error.kind.rawValue, error.message)
            default: throw error
            }
        }
        return try show(body.topic, request)
    }

    private static func show(_ topic: String, _ request: APIRequest) throws -> Metrics {
        sum(try request.gather(Operations.list, .init(topic: topic)))[0]
    }

    private static func sum(_ nodes: [Gathered<[TopicMetrics.Status]>.Answer]) -> [Metrics] {
        Dictionary(grouping: nodes.flatMap(\.value)) { Array($0.topic.utf8) }.values.map { statuses in
            var total = Metrics(
                topic: statuses[0].topic,
                createTime: Timestamp.rfc3339(milliseconds: statuses.map(\.createdAt).min() ?? 0),
                resetTime: statuses.compactMap(\.resetAt).max().map { Timestamp.rfc3339(milliseconds: $0) })
            for status in statuses {
                for (name, (count, rate)) in zip(TopicMetrics.names, zip(status.counts, status.rates)) {
                    // `messages.qos1.in` is also a part of `messages.in`.
                    for key in Set([name, "messages." + (name.split(separator: ".").last ?? "")]) {
                        total.metrics[key + ".count", default: 0] += Double(count)
                        total.metrics[key + ".rate", default: 0] += rate
                    }
                }
            }
            total.metrics = total.metrics.mapValues { ($0 * 10_000).rounded() / 10_000 }
            return total
        }.sorted { $0.topic < $1.topic }
    }
}
