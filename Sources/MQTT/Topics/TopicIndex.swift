public import Buffers

/// Maps topic filters to elements, and finds the elements whose filter matches a topic.
///
/// It is a trie over levels in which a run of levels without branches is one node. A filter per device, such as
/// `device/17/+/temp`, therefore costs one allocation, and matching it reads one table slot and one node, however many
/// there are. Matching allocates nothing, counts no references and writes no memory, so several threads may match at
/// once. The owner excludes them while it inserts or removes.
@usableFromInline
package final class TopicIndex<Element> {
    @usableFromInline typealias Node = UnsafeMutablePointer<FilterNode<Element>>

    @usableFromInline let root = FilterNode<Element>.make(parent: nil, label: Bytes(start: nil, count: 0))
    /// The children whose first level is not a wildcard.
    @usableFromInline var edges = EdgeTable<Element>()
    /// The number of elements.
    package private(set) var count = 0
    /// The number of filters that have elements.
    package private(set) var filterCount = 0

    package init() {}

    deinit {
        for node in nodes { FilterNode.destroy(node) }
        edges.deallocate()
    }

    // MARK: Matching

    /// Calls `body` with each element whose filter matches the topic name. [MQTT-3.3.2-3] [MQTT3-3.3.2-3]
    ///
    /// - Parameter body: gets a pointer, so that it can read a part of the element without copying the rest.
    @inlinable
    package func match(_ topic: Bytes, _ body: (UnsafePointer<Element>) -> Void) {
        // A leading wildcard does not match a topic that begins with `$`. [MQTT-4.7.2-1] [MQTT3-4.7.2-1]
        matchChildren(of: root, topic, from: 0, allowsWildcards: topic.first != UInt8(ascii: "$"), body)
    }

    /// - Parameter start: where the next level of the topic begins.
    @inlinable
    func matchChildren(
        of parent: Node, _ topic: Bytes, from start: Int, allowsWildcards: Bool,
        _ body: (UnsafePointer<Element>) -> Void
    ) {
        if allowsWildcards { parent.pointee.multiLevel?.pointee.forEachElement(body) }
        if parent.pointee.literalChildren > 0,
            let child = edges.child(of: parent, level: FilterLabel.level(of: topic, from: start))
        {
            match(child, topic, from: start, body)
        }
        if allowsWildcards, let child = parent.pointee.singleLevel { match(child, topic, from: start, body) }
    }

    @inlinable @inline(__always)
    func match(_ node: Node, _ topic: Bytes, from start: Int, _ body: (UnsafePointer<Element>) -> Void) {
        guard let end = FilterLabel.match(node.pointee.label, topic, from: start) else { return }
        guard end == topic.count else {
            return matchChildren(of: node, topic, from: end + 1, allowsWildcards: true, body)
        }
        // `a/#` matches `a` too. [MQTT-4.7.1-2]
        node.pointee.multiLevel?.pointee.forEachElement(body)
        node.pointee.forEachElement(body)
    }

    // MARK: Filters

    /// Adds an element under a filter. An invalid filter matches nothing, so its element is not added: labels treat
    /// every `+` and `#` as a wildcard.
    package func insert(_ element: Element, filter: Bytes) {
        guard TopicSyntax.isFilter(filter) else { return }
        let node = makeNode(filter)
        if node.pointee.elements.isEmpty { filterCount += 1 }
        node.pointee.append(element)
        count += 1
    }

    /// - Returns: how many elements of this filter were removed.
    @discardableResult
    package func remove(filter: Bytes, where isRemoved: (Element) -> Bool) -> Int {
        guard let node = findNode(filter) else { return 0 }
        let removed = node.pointee.removeAll(where: isRemoved)
        count -= removed
        if removed > 0, node.pointee.elements.isEmpty { filterCount -= 1 }
        prune(node)
        return removed
    }

    /// The elements under exactly this filter.
    package func elements(filter: Bytes) -> [Element] { findNode(filter).map { Array($0.pointee.elements) } ?? [] }

    package func count(filter: Bytes) -> Int { findNode(filter)?.pointee.elements.count ?? 0 }

    /// Calls `body` for each filter that has elements, in no order.
    package func forEach(_ body: (_ filter: [UInt8], _ elements: [Element]) -> Void) {
        for node in nodes where !node.pointee.elements.isEmpty {
            let labels = sequence(first: node, next: \.pointee.parent).dropLast().reversed().map(\.pointee.label)
            body(Array(labels.joined(separator: [FilterLabel.separator])), Array(node.pointee.elements))
        }
    }

    // MARK: Nodes

    private var nodes: [Node] {
        var nodes = [root] + edges.nodes
        var position = 0
        while position < nodes.count {
            if let child = nodes[position].pointee.singleLevel { nodes.append(child) }
            if let child = nodes[position].pointee.multiLevel { nodes.append(child) }
            position += 1
        }
        return nodes
    }

    private func findNode(_ filter: Bytes) -> Node? {
        var (node, rest) = (root, filter)
        while let child = child(of: node, startingLike: rest) {
            let shared = FilterLabel.commonLevels(child.pointee.label, rest)
            guard shared == child.pointee.label.count else { return nil }
            guard shared < rest.count else { return child }
            (node, rest) = (child, Bytes(rebasing: rest[(shared + 1)...]))
        }
        return nil
    }

    private func makeNode(_ filter: Bytes) -> Node {
        var (node, rest) = (root, filter)
        while true {
            var child = child(of: node, startingLike: rest) ?? addChild(to: node, label: FilterLabel.head(of: rest))
            let shared = FilterLabel.commonLevels(child.pointee.label, rest)
            if shared < child.pointee.label.count { child = split(child, below: node, at: shared) }
            guard shared < rest.count else { return child }
            (node, rest) = (child, Bytes(rebasing: rest[(shared + 1)...]))
        }
    }

    private func addChild(to parent: Node, label: Bytes) -> Node {
        let child = FilterNode.make(parent: parent, label: label)
        link(child, to: parent)
        return child
    }

    /// Moves the first `length` bytes of a node's label into a new parent, and returns that. The node keeps its
    /// address, which is the key of its children.
    private func split(_ node: Node, below parent: Node, at length: Int) -> Node {
        unlink(node, from: parent)
        let upper = addChild(to: parent, label: Bytes(rebasing: node.pointee.label[..<length]))
        node.pointee.dropFromLabel(length + 1)
        node.pointee.parent = upper
        link(node, to: upper)
        return upper
    }

    /// Removes a node that has neither elements nor children, and its parents likewise.
    private func prune(_ start: Node) {
        var node = start
        while let parent = node.pointee.parent, node.pointee.isBare {
            unlink(node, from: parent)
            FilterNode.destroy(node)
            node = parent
        }
    }

    /// The child whose label has the same first level as `levels`.
    private func child(of parent: Node, startingLike levels: Bytes) -> Node? {
        switch FilterLabel.firstLevel(of: levels) {
        case .singleLevel: parent.pointee.singleLevel
        case .multiLevel: parent.pointee.multiLevel
        case .literal(let level): edges.child(of: parent, level: level)
        }
    }

    private func link(_ node: Node, to parent: Node) {
        switch FilterLabel.firstLevel(of: node.pointee.label) {
        case .singleLevel: parent.pointee.singleLevel = node
        case .multiLevel: parent.pointee.multiLevel = node
        case .literal(let level):
            edges.insert(node, below: parent, level: level)
            parent.pointee.literalChildren += 1
        }
    }

    private func unlink(_ node: Node, from parent: Node) {
        switch FilterLabel.firstLevel(of: node.pointee.label) {
        case .singleLevel: parent.pointee.singleLevel = nil
        case .multiLevel: parent.pointee.multiLevel = nil
        case .literal(let level):
            edges.remove(node, below: parent, level: level)
            parent.pointee.literalChildren -= 1
        }
    }
}
