/// What is known of a condition's terms, as bit masks.
package struct TermValues {
    package var known: UInt64 = 0
    /// The known terms that are true.
    package var values: UInt64 = 0

    package init(known: UInt64 = 0, values: UInt64 = 0) {
        self.known = known
        self.values = values
    }

    /// With the earlier values of the terms that are unknown here.
    package func completed(by earlier: TermValues) -> TermValues {
        TermValues(known: known | earlier.known, values: values & known | earlier.values & ~known)
    }
}

/// The AND, OR and NOT of a condition, over its terms.
package struct ConditionFormula: Sendable {
    indirect enum Node: Sendable, Equatable {
        case term(Int)
        case not(Node)
        case and(Node, Node)
        case or(Node, Node)
    }

    /// Ordered by how well it supports a condition.
    private enum Truth: Comparable {
        case no
        /// It is true only because an unknown term counts as false.
        case assumed
        /// It is true whatever the message has, like `topic = 't'`.
        case certain
        /// A value of the message makes it true.
        case shown
    }

    static let maxTerms = 64

    let root: Node
    package let terms: UInt64
    /// The terms that read values which a message may lack.
    package let guarded: UInt64
    /// For each term, the hash of those values; nil if it has none.
    private let subjects: [UInt64?]
    /// The terms under an even number of NOTs.
    private let positive: UInt64

    init(_ root: Node, subjects: [UInt64?]) {
        assert((1...Self.maxTerms).contains(subjects.count), "Each term has a bit.")
        self.root = root
        self.subjects = subjects
        guarded = subjects.indices.reduce(0) { subjects[$1] == nil ? $0 : $0 | 1 << UInt64($1) }
        terms = .max >> UInt64(Self.maxTerms - subjects.count)
        positive = Self.terms(of: root, positive: true)
    }

    /// An unknown term is false, but the condition does not hold through that alone: `temp > 80 AND NOT (mode = 'test')`
    /// holds for a hot message without a mode, and `NOT (temp < 80 AND hum < 90)` not for a cool one without a humidity.
    package func holds(_ terms: TermValues) -> Bool { truth(of: root, terms, isNegated: false) > .assumed }

    /// Whether it holds whatever the unknown terms are.
    func mustHold(_ terms: TermValues) -> Bool {
        holds(terms.completed(by: TermValues(known: .max, values: ~positive)))
    }

    package func mayHold(_ terms: TermValues) -> Bool {
        holds(terms.completed(by: TermValues(known: .max, values: positive)))
    }

    /// What another version of the condition knew, for the terms that read the same values.
    package func translate(_ terms: TermValues, from earlier: ConditionFormula) -> TermValues {
        var result = TermValues()
        for (index, subject) in subjects.enumerated() where subject != nil {
            var sources = earlier.subjects.indices.filter { earlier.subjects[$0] == subject }
            let peers = subjects.indices.filter { subjects[$0] == subject }
            if peers.count == sources.count, let place = peers.firstIndex(of: index) { sources = [sources[place]] }
            let mask = sources.reduce(0 as UInt64) { $0 | 1 << UInt64($1) } & terms.known
            guard mask != 0 else { continue }
            let supports = ~(terms.values ^ earlier.positive) & mask != 0
            let bit: UInt64 = 1 << UInt64(index)
            result.known |= bit
            result.values |= (supports ? positive : ~positive) & bit
        }
        return result
    }

    private func truth(of node: Node, _ terms: TermValues, isNegated: Bool) -> Truth {
        switch node {
        case .term(let index):
            let bit: UInt64 = 1 << UInt64(index)
            guard (terms.values & terms.known & bit != 0) != isNegated else { return .no }
            return terms.known & bit == 0 ? .assumed : guarded & bit == 0 ? .certain : .shown
        case .not(let operand): return truth(of: operand, terms, isNegated: !isNegated)
        case .and(let left, let right), .or(let left, let right):
            let first = truth(of: left, terms, isNegated: isNegated)
            let second = truth(of: right, terms, isNegated: isNegated)
            let needsBoth = if case .and = node { !isNegated } else { isNegated }
            guard needsBoth else { return max(first, second) }
            return min(first, second) != .no && max(first, second) == .shown ? .shown : min(first, second)
        }
    }

    private static func terms(of node: Node, positive: Bool) -> UInt64 {
        switch node {
        case .term(let index): positive ? 1 << UInt64(index) : 0
        case .not(let operand): terms(of: operand, positive: !positive)
        case .and(let left, let right), .or(let left, let right):
            terms(of: left, positive: positive) | terms(of: right, positive: positive)
        }
    }
}
