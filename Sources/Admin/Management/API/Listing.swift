import Control

/// EMQX's shape of a list.
struct Listing<Item: ControlMessage>: ControlMessage {
    struct Meta: ControlMessage {
        var page: Int?
        var limit: Int?
        var count: Int?
        var hasnext: Bool
        /// For the next request, while there are more items.
        var cursor: String?
        var missingNodes: [String]?
    }

    var data: [Item]
    var meta: Meta
}

extension APIRequest {
    /// From `page` and `limit`.
    func window() throws(ControlError) -> Window {
        if let limit = string("limit").flatMap({ Int($0) }), limit > Window.maxLimit {
            throw ControlError(.tooLarge, "a page has at most \(Window.maxLimit) items")
        }
        let limit = try integer("limit", in: 1...Window.maxLimit) ?? 100
        return Window(offset: try ((integer("page", in: 1...10_000_000) ?? 1) - 1) * limit, limit: limit, node: node)
    }

    /// The requested page of a complete list.
    func page<Item>(of items: [Item]) throws(ControlError) -> Listing<Item> {
        let window = try window()
        return listing(Array(items.dropFirst(window.offset).prefix(window.limit)), count: items.count, window)
    }

    func listing<Item>(_ items: [Item], count: Int, _ window: Window) -> Listing<Item> {
        Listing(
            data: items,
            meta: .init(
                page: window.offset / window.limit + 1, limit: window.limit,
                count: window.countLimit == nil ? count : nil,
                hasnext: window.offset + window.limit < count, missingNodes: missingNodes))
    }

    func listing<Item>(_ items: [Item], next position: (some Encodable)?) throws(ControlError) -> Listing<Item> {
        let cursor = try position.map { position throws(ControlError) in try CursorText.encode(position) }
        return Listing(
            data: items,
            meta: .init(count: items.count, hasnext: cursor != nil, cursor: cursor, missingNodes: missingNodes))
    }

    func cursor<Position: Decodable>(_ type: Position.Type) throws(ControlError) -> Position? {
        try value("cursor", "the meta.cursor of a response") { CursorText.decode(type, from: $0) }
    }
}
