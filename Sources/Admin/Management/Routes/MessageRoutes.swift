import Control
import JSONTree

/// Publishing, routes, retained messages, payload checks and the live tail.
enum MessageRoutes {
    struct TopicRoute: ControlMessage {
        var topic: String
        var node: String
    }

    private typealias Messages = MessageOperations

    static let all = publishing + topics + retained + DelayedRoutes.all + payloads + [TailStream.route]

    private static let publishing: [Route] = [
        publish(
            "/publish", "Publish a message: 200, or 202 without subscribers", PublishRequest.self, PublishResult.self
        ) { request in
            let results = try request.run(Messages.publish, [request.decode(PublishRequest.self)])
            return HTTPReply(status: status(results), body: try ControlJSON.encode(results[0]))
        },
        publish("/publish/bulk", "Publish up to 10,000 messages in order", [PublishRequest].self, [PublishResult].self)
        { request in
            let results = try request.run(Messages.publish, request.decode([PublishRequest].self))
            return HTTPReply(status: status(results), body: try ControlJSON.encode(results))
        },
    ]

    private static let topics: [Route] = [
        .get(
            "/topics", "List the subscribed filters and their nodes", query: ["topic", "node"] + Route.Parameter.paging
        ) { request -> Listing<TopicRoute> in
            let (topic, node) = (request.string("topic"), request.node)
            return try request.page(
                of: routes(request, filter: nil).filter {
                    (topic ?? $0.topic) == $0.topic && (node ?? $0.node) == $0.node
                })
        },
        .get("/topics/{topic}", "List a filter's nodes") { try routes($0, filter: $0["topic"]) }.with(
            \.notFoundCode, "TOPIC_NOT_FOUND"),
    ]

    private static let retained: [Route] = [
        .get("/mqtt/retainer", "Show the retainer's settings") { try $0.run(RetainerSettings.show, Empty()) },
        .send(
            .put, "/mqtt/retainer", "Change msg_expiry_interval and max_payload_size for all nodes",
            body: JSONValue.self
        ) {
            try $0.run(RetainerSettings.change, $1)
        },
        .get(
            "/mqtt/retainer/messages", "List retained messages, without payloads",
            query: ["topic"] + Route.Parameter.paging
        ) { request -> Listing<RetainedRecord> in
            let window = try request.window()
            let page = try request.run(
                Messages.retained, .init(filter: request.string("topic"), offset: window.offset, limit: window.limit))
            return request.listing(page.data, count: page.count, window)
        },
        .change(.delete, "/mqtt/retainer/messages", "Delete all retained messages") {
            try $0.run(Messages.deleteRetained, Target(id: "#"))
        },
        .get("/mqtt/retainer/message/{topic}", "Show a retained message, its payload in base64", .administer) {
            try $0.run(Messages.showRetained, Target(id: $0["topic"]))
        },
        .change(.delete, "/mqtt/retainer/message/{topic}", "Delete the retained messages that a filter matches") {
            request in
            guard try request.run(Messages.deleteRetained, Target(id: request["topic"])).deleted > 0 else {
                throw ControlError(.notFound, "Not Found.")
            }
        },
    ]

    private static let payloads: [Route] = [
        .get("/payloads", "List the declarations, validations and transformations, with their counts and latest errors")
        {
            try $0.run(PayloadOperations.list, Empty())
        },
        .get("/payloads/{name}", "Show the one with that name or id") {
            try $0.run(PayloadOperations.show, Target(id: $0["name"]))
        },
    ]

    private static func publish(
        _ path: String, _ summary: String, _ body: any ControlMessage.Type, _ reply: any ControlMessage.Type,
        _ handler: @escaping @Sendable (APIRequest) throws -> HTTPReply
    ) -> Route {
        var route = Route.raw(.post, path, summary, .publish, handler: handler)
        (route.bodyType, route.replyType, route.statuses, route.maxBodyBytes) = (body, reply, [200, 202], 16 << 20)
        return route
    }

    private static func status(_ results: [PublishResult]) -> Int {
        let codes = Set(results.map(\.reasonCode))
        if codes.contains(PublishResult.failed) { return 503 }
        if codes.contains(PublishResult.invalid) || codes.contains(PublishResult.invalidPayload) { return 400 }
        return codes.contains(PublishResult.noSubscribers) ? 202 : 200
    }

    private static func routes(_ request: APIRequest, filter: String?) throws -> [TopicRoute] {
        try request.run(Messages.routes, .init(filter: filter)).flatMap { route in
            route.nodes.map { TopicRoute(topic: route.topic, node: $0) }
        }
    }
}
