import Cluster

/// A flush that this node has asked for, until what it was asked for has come. Asked again each second: a link that was renewed
/// loses questions and marks, and a node that has just started may not know yet where its messages go.
struct FlushRound {
    /// Where it is sent to: the slot of the node that waits for it; nil for this one.
    let target: Int?
    /// What waits for it here.
    let body: (@Sendable () -> Void)?
    /// Nodes that were asked, and how many questions ago they could last be reached.
    private var asked: [NodeName: Int] = [:]
    private var looks = 0

    /// Questions for which a node is waited for that can't be reached any more: its link may only be renewed.
    private static let patience = 3

    init(towards target: Int) { (self.target, body) = (target, nil) }
    init(_ body: @escaping @Sendable () -> Void) { (target, self.body) = (nil, body) }

    /// Twice a second.
    /// - Returns: whether to ask again.
    mutating func isDue() -> Bool {
        looks += 1
        return looks.isMultiple(of: 2)
    }

    /// - Parameter reached: who was asked this time.
    /// - Returns: those who were not, and could be reached a moment ago.
    mutating func noteAsked(_ reached: [NodeName]) -> [NodeName] {
        asked = asked.mapValues { $0 + 1 }.filter { $0.value < Self.patience }
        for node in reached { asked[node] = 0 }
        return asked.filter { $0.value > 0 }.map(\.key)
    }
}
