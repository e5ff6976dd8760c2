/// How long commands may wait to share a commit with others. [ADR-0042]
package enum Urgency: UInt8, Comparable, Sendable {
    /// Nobody waits for the commit.
    case background = 0
    /// Clients wait for the commit. It is delayed only while more commands keep arriving.
    case paced = 1
    case immediate = 2

    package static func < (lhs: Urgency, rhs: Urgency) -> Bool { lhs.rawValue < rhs.rawValue }
}
