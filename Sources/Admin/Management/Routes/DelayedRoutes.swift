import Control

/// Messages that were published to `$delayed/…` and are not due yet.
enum DelayedRoutes {
    struct Limits: ControlMessage {
        var enable: Bool
        var maxDelayedMessages: Int
        var maxDelayedBytes: Int
    }

    private static let item = "/mqtt/delayed/messages/{node}/{msgid}"

    static let all: [Route] = [
        .get("/mqtt/delayed", "Show this node's limits of delayed messages") { request -> Limits in
            let summary = try request.run(MessageOperations.delayedSummary, Empty())
            return Limits(
                enable: summary.enable, maxDelayedMessages: summary.maxDelayedMessages,
                maxDelayedBytes: summary.maxDelayedBytes)
        },
        .get(
            "/mqtt/delayed/messages", "List the delayed messages of all nodes, soonest first and without payloads",
            query: ["topic"] + Route.Parameter.paging
        ) { request -> Listing<MessageOperations.Delayed> in
            let window = try request.window()
            let page = try request.run(
                DelayedOperations.page,
                .init(filter: request.string("topic"), offset: window.offset, limit: window.limit))
            request.noteMissing(page.missingNodes)
            return request.listing(page.data, count: page.count, window)
        },
        Route.get(item, "Show a delayed message, its payload in base64", .administer) {
            try $0.gather(DelayedOperations.show, message($0))[0].value
        }.with(\.notFoundCode, "MESSAGE_ID_NOT_FOUND"),
        Route.change(.delete, item, "Delete a delayed message") {
            try $0.broadcast(MessageOperations.deleteDelayed, message($0))
        }.with(\.notFoundCode, "MESSAGE_ID_NOT_FOUND"),
        // Not `{topic}`, which would take the node and the id of the route above.
        Route.change(
            .delete, "/mqtt/delayed/messages/{name}", "Delete the delayed messages of a topic; write its / as %2F"
        ) {
            try $0.broadcast(MessageOperations.deleteDelayed, Target(id: $0["name"]))
        }.with(\.notFoundCode, "MESSAGE_NOT_FOUND"),
    ]

    /// The operation that deletes would take any other text for a topic.
    private static func message(_ request: APIRequest) throws -> Target {
        let id = request["msgid"]
        guard id.utf8.count == 32, id.allSatisfy(\.isHexDigit) else {
            throw APIError(400, "MESSAGE_ID_SCHEMA_ERROR", "a message id has 32 hexadecimal digits")
        }
        return Target(id: id)
    }
}
