/// What waits, by the address for which it is done: addresses take turns, so that who asks by the thousand waits behind himself
/// and nobody else does.
package struct Turns<Element: Sendable>: Sendable {
    private struct Lane: Sendable {
        var arrived: [Element] = []
        /// What came first stands last.
        var next: [Element] = []

        var count: Int { arrived.count + next.count }

        mutating func popFirst() -> Element? {
            if next.isEmpty {
                next = arrived.reversed()
                arrived = []
            }
            return next.popLast()
        }

        /// In their order.
        mutating func removeAll(where isOver: (Element) -> Bool) -> [Element] {
            let over = next.reversed().filter(isOver) + arrived.filter(isOver)
            guard !over.isEmpty else { return [] }
            next.removeAll(where: isOver)
            arrived.removeAll(where: isOver)
            return over
        }
    }

    /// None is empty.
    private var lanes: [String: Lane] = [:]
    /// The addresses that have something waiting, each once, who comes next last.
    private var turns: [String] = []
    private var later: [String] = []
    package private(set) var count = 0
    package var isEmpty: Bool { count == 0 }

    package init() {}

    package func count(of address: String) -> Int { lanes[address]?.count ?? 0 }

    package mutating func append(_ element: Element, for address: String) {
        if lanes[address] == nil { later.append(address) }
        lanes[address, default: Lane()].arrived.append(element)
        count += 1
    }

    /// The first of the address whose turn it is.
    package mutating func popFirst() -> Element? {
        if turns.isEmpty {
            turns = later.reversed()
            later = []
        }
        guard let address = turns.popLast(), var lane = lanes.removeValue(forKey: address) else { return nil }
        let first = lane.popFirst()
        if lane.count > 0 {
            lanes[address] = lane
            later.append(address)
        }
        count -= 1
        return first
    }

    package mutating func removeAll(where isOver: (Element) -> Bool) -> [Element] {
        var removed: [Element] = []
        for address in Array(lanes.keys) {
            guard let over = lanes[address]?.removeAll(where: isOver), !over.isEmpty else { continue }
            removed += over
            if lanes[address]?.count == 0 { lanes[address] = nil }
        }
        guard !removed.isEmpty else { return [] }
        count -= removed.count
        let left = lanes
        turns.removeAll { left[$0] == nil }
        later.removeAll { left[$0] == nil }
        return removed
    }
}
