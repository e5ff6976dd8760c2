/// Finds the queue of each action of a new rule set. An action's position decides only among equal actions, and an ambiguous
/// edit matches nothing. Pure. [ADR-0037]
package struct QueueMatcher {
    /// A queue with the last definition of its action.
    package struct Queue {
        let action: ActionIdentity
        let isRemoved: Bool
        /// An action that has got a new queue may have been its successor.
        let isContested: Bool

        package init(_ action: ActionIdentity, isRemoved: Bool = false, isContested: Bool = false) {
            self.action = action
            self.isRemoved = isRemoved
            self.isContested = isContested
        }
    }

    private typealias Test = (_ old: ActionIdentity, _ new: ActionIdentity) -> Bool

    private let queues: [Queue]
    private let actions: [ActionIdentity]
    /// For each action, the index of its queue.
    private var matches: [Int?]
    private var taken: Set<Int>

    /// - Parameters:
    ///   - queues: the removed ones in the order of their removal.
    ///   - known: matches that are settled already, by the action's index.
    ///   - maxRank: an action of a higher rank is no direct edit of what the queues have followed.
    /// - Returns: for each action, the index of its queue; nil if it gets a new one.
    package static func match(
        _ manifest: RuleManifest, to queues: [Queue], known: [Int: Int] = [:], maxRank: UInt64 = .max
    ) -> [Int?] {
        var matcher = QueueMatcher(
            queues: queues, actions: manifest.actions, matches: manifest.actions.indices.map { known[$0] },
            taken: Set(known.values))
        matcher.run(manifest, maxRank: maxRank)
        assert(matcher.matches.count { $0 != nil } == matcher.taken.count, "A queue has at most one action.")
        return matcher.matches
    }

    private mutating func run(_ manifest: RuleManifest, maxRank: UInt64) {
        pair { action in action.name.map { "\(action.type):\(action.owner ?? "")~\($0)" } }
        pair { "\($0.id) \($0.definition)" }
        pair { action in action.owner.map { "\($0) \(action.definition)" } }
        // One version of an action, whose URL the node has lost or got. Its hashes differ then.
        pairUnique(among: queues.indices.filter { !queues[$0].isRemoved }) { old, new in
            old.id == new.id && old.rank == new.rank && old.definition > 1
                && (old.destination == 0) != (new.destination == 0)
        }
        // These may belong to actions that the node lacks.
        let candidates = queues.indices.filter { !queues[$0].isRemoved && !manifest.mayLack(queues[$0].action) }
        pairUnique(among: candidates) { old, new in old.name != nil && old.name == new.name && Self.areRelated(old, new)
        }
        pairUnique(among: candidates) { old, new in Self.areEqual(old, new) && Self.areRelated(old, new) }
        // Equal actions of a renamed rule.
        pairUnique(among: candidates) { old, new in
            Self.areEqual(old, new) && Self.areRelated(old, new) && old.position == new.position
        }
        pairUnique(among: queues.indices.filter { !queues[$0].isRemoved }) { old, new in
            old.destination == new.destination && Self.areRelated(old, new)
                && (old.credentials == new.credentials || Self.mayHaveOneName(old, new))
        }
        pairUnique(among: candidates, where: Self.areEqual)
        // Released queues have no stored definition.
        pairLatest(among: Array(queues.indices)) { $0.definition == 0 && $0.id == $1.id }
        let removed = queues.indices.filter { queues[$0].isRemoved }
        pairLatest(among: removed) { $0.definition == $1.definition && Self.isSameOwner($0, $1) }
        pairUnique(among: removed) { old, new in
            old.destination == new.destination && Self.isSameOwner(old, new)
                && (old.credentials == new.credentials || old.name != nil && old.name == new.name)
        }
        // A corrected URL, unless generations in between may have removed one action and added the other.
        pairUnique(among: candidates.filter { !queues[$0].isContested }, where: Self.shareRule) { old, new in
            Self.mayHaveOneName(old, new) && new.rank <= maxRank
        }
    }

    private static func mayHaveOneName(_ old: ActionIdentity, _ new: ActionIdentity) -> Bool {
        old.name == nil || new.name == nil || old.name == new.name
    }

    private static func areEqual(_ old: ActionIdentity, _ new: ActionIdentity) -> Bool {
        old.definition == new.definition || old.content != 0 && old.content == new.content
    }

    private static func shareRule(_ old: ActionIdentity, _ new: ActionIdentity) -> Bool {
        old.rules.contains(where: new.rules.contains)
    }

    private static func areRelated(_ old: ActionIdentity, _ new: ActionIdentity) -> Bool {
        shareRule(old, new) || old.statements.contains(where: new.statements.contains)
    }

    private static func isSameOwner(_ old: ActionIdentity, _ new: ActionIdentity) -> Bool {
        shareRule(old, new) || old.name != nil && old.name == new.name
    }

    private var openActions: [Int] { actions.indices.filter { matches[$0] == nil } }

    private mutating func join(_ action: Int, _ queue: Int) {
        matches[action] = queue
        taken.insert(queue)
    }

    /// Pairs those with equal keys in order, since they are interchangeable.
    private mutating func pair(by key: (ActionIdentity) -> String?) {
        var open: [String: [Int]] = [:]
        for index in queues.indices.reversed() where !taken.contains(index) && !queues[index].isRemoved {
            if let key = key(queues[index].action) { open[key, default: []].append(index) }
        }
        for action in openActions {
            if let queue = key(actions[action]).flatMap({ open[$0]?.popLast() }) { join(action, queue) }
        }
    }

    private func fitting(_ action: Int, among candidates: [Int], _ test: Test) -> [Int] {
        candidates.filter { queue in
            !taken.contains(queue) && test(queues[queue].action, actions[action])
                && queues[queue].action.type == actions[action].type
        }
    }

    private mutating func pairLatest(among candidates: [Int], where test: Test) {
        for action in openActions {
            if let queue = fitting(action, among: candidates, test).last { join(action, queue) }
        }
    }

    /// Pairs an action and a queue if neither fits another.
    private mutating func pairUnique(among candidates: [Int], where test: Test, if accepts: Test = { _, _ in true }) {
        let candidates = candidates.filter { !taken.contains($0) }
        let fits = openActions.map { (action: $0, queues: fitting($0, among: candidates, test)) }
        var suitors: [Int: Int] = [:]
        for queue in fits.lazy.flatMap(\.queues) { suitors[queue, default: 0] += 1 }
        for (action, found) in fits where found.count == 1 && suitors[found[0]] == 1 {
            if accepts(queues[found[0]].action, actions[action]) { join(action, found[0]) }
        }
    }
}
