/// Names the state of one version of a rule: three queues of the shared log. [ADR-0040]
///
///     i|k|o <fingerprint, hexadecimal> . <origin, hexadecimal> NUL <rule's id>
package struct StateName: Hashable, Sendable, Comparable {
    package enum Part: UInt8, CaseIterable, Sendable {
        case checkpoints = 0x6B
        case results = 0x6F
        /// Its metadata is the rule's definition.
        case inputs = 0x69
    }

    /// The note of a block of inputs whose messages are sent again if their node is fenced first.
    package static let exactlyOnceNote: UInt32 = 1

    package let ruleID: String
    package let fingerprint: UInt64
    /// 0, unless a node has brought the state into the cluster. No rule continues it then.
    package var origin: UInt64 = 0

    package init(ruleID: String, fingerprint: UInt64) {
        self.ruleID = ruleID
        self.fingerprint = fingerprint
    }

    /// Nil for the name of another queue.
    package static func parse(_ queue: ArraySlice<UInt8>) -> (name: StateName, part: Part)? {
        guard let part = queue.first.flatMap(Part.init), let end = queue.firstIndex(of: 0) else { return nil }
        let numbers = String(decoding: queue[..<end].dropFirst(), as: UTF8.self).split(separator: ".")
            .compactMap { UInt64($0, radix: 16) }
        guard numbers.count == 2 else { return nil }
        var name = StateName(
            ruleID: String(decoding: queue[end...].dropFirst(), as: UTF8.self), fingerprint: numbers[0])
        name.origin = numbers[1]
        return (name, part)
    }

    package func queue(_ part: Part) -> [UInt8] {
        [part.rawValue] + "\(String(fingerprint, radix: 16)).\(String(origin, radix: 16))\0\(ruleID)".utf8
    }

    package static func < (left: StateName, right: StateName) -> Bool {
        (left.ruleID, left.fingerprint, left.origin) < (right.ruleID, right.fingerprint, right.origin)
    }
}
