/// Which part of a cluster-wide list is wanted. Items are ordered by node, then by their key.
package struct Window: ControlMessage {
    package var offset: Int = 0
    package var limit: Int = 100
    /// Only this node's items.
    package var node: String?
    /// Only those of the node that is asked.
    package var isLocal: Bool = false
    /// A page's `cursor`: the items after it.
    package var after: [String]?
    /// Counting may stop at this many matches.
    package var countLimit: Int?

    package init(
        offset: Int = 0, limit: Int = 100, node: String? = nil, isLocal: Bool = false, after: [String]? = nil,
        countLimit: Int? = nil
    ) {
        self.offset = offset
        self.limit = limit
        self.node = node
        self.isLocal = isLocal
        self.after = after
        self.countLimit = countLimit
    }

    package static let maxLimit = 10_000

    func validate() throws(ControlError) {
        guard (0...Self.maxLimit).contains(limit), (0...1 << 40).contains(offset), countLimit ?? 0 >= 0 else {
            throw ControlError(
                .invalid, "a page has at most \(Self.maxLimit) items, and its offset must not be negative")
        }
    }
}

package struct Page<Item: ControlMessage>: ControlMessage {
    package var data: [Item]
    /// The matches, at least up to the window's `countLimit`.
    package var count: Int
    /// Nodes whose items are left out because they did not answer.
    package var missingNodes: [String] = []
}

protocol WindowedQuery: ControlMessage {
    var window: Window { get set }
}

/// Collects one node's part of a list in a single pass.
struct PageBuilder<Item: ControlMessage> {
    private let window: Window
    private(set) var page = Page<Item>(data: [], count: 0)

    init(_ window: Window) { self.window = window }

    var isComplete: Bool { page.count >= max(window.offset + window.limit, window.countLimit ?? .max) }

    mutating func add(_ item: @autoclosure () -> Item) {
        if page.count >= window.offset, page.data.count < window.limit { page.data.append(item()) }
        page.count += 1
    }
}

extension ControlPlane {
    /// Pages through the nodes' lists as if they were one. Only the page's items cross the network.
    /// - Parameter operation: lists one node's items.
    func page<Query: WindowedQuery, Item>(
        _ operation: ControlOperation<Query, Page<Item>>, _ query: Query, as caller: Caller
    ) throws(ControlError) -> Page<Item> {
        let window = query.window
        try window.validate()
        let nodes = (window.isLocal ? [node.name] : members).filter {
            (window.node ?? $0) == $0 && $0 >= window.after?.first ?? ""
        }
        var first = query
        first.window.offset = 0
        first.window.limit = window.offset == 0 ? window.limit : 0
        first.window.countLimit = window.countLimit.map { max($0, window.offset + window.limit + 1) }
        let gathered = try gather(operation, first, as: caller, on: nodes)
        var page = Page<Item>(data: [], count: 0, missingNodes: gathered.missingNodes)
        for answer in gathered.answers {
            defer { page.count += answer.value.count }
            let (skipped, room) = (max(0, window.offset - page.count), window.limit - page.data.count)
            guard room > 0, skipped < answer.value.count else { continue }
            guard window.offset > 0 else {
                page.data += answer.value.data.prefix(room)
                continue
            }
            var part = query
            (part.window.offset, part.window.limit, part.window.countLimit) = (skipped, room, 0)
            let second = try gather(operation, part, as: caller, on: [answer.node])
            page.data += second.values.flatMap(\.data)
            page.missingNodes += second.missingNodes
        }
        return page
    }
}
