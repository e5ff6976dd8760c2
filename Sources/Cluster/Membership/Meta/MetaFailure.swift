/// Why a change of the cluster's state did not happen, or may have.
package enum MetaFailure: Error, Sendable, Equatable, CustomStringConvertible {
    /// Certainly not done.
    case refused(reason: String, next: String)
    /// Certainly not done: something else was first, or it belongs to somebody else.
    case conflict(reason: String, next: String)
    case notFound(String)
    /// Nobody has said; it may be done, now or later.
    case outcomeUnknown(reason: String, next: String)

    package var description: String { next.map { "\(reason)\nNext: \($0)" } ?? reason }

    package var next: String? {
        switch self {
        case .refused(_, let next), .conflict(_, let next), .outcomeUnknown(_, let next): next.isEmpty ? nil : next
        case .notFound: nil
        }
    }

    /// Whether a node could not be reached. Failures cross the links as text, so only their advice tells.
    var isAboutNetwork: Bool { next?.contains("firewall") == true || next == Self.checkSlowNode }

    private static let checkSlowNode = "check whether that node is paused or lacks CPU time, and the network to it"

    static func isSlow(_ address: String) -> MetaFailure {
        .refused(reason: "the node at \(address) did not answer in time", next: checkSlowNode)
    }

    /// A replicant stores no changes itself.
    package static let notJoined = refused(
        reason: "this replicant has not joined a cluster", next: "sluice ctl cluster join <Node>")

    /// Without the next step.
    package var reason: String {
        switch self {
        case .refused(let reason, _), .conflict(let reason, _), .outcomeUnknown(let reason, _), .notFound(let reason):
            reason
        }
    }

    package static func of(_ answer: MetaAnswer) -> MetaFailure? {
        switch answer {
        case .done, .unchanged: nil
        case .refused(let reason, let next): .refused(reason: reason, next: next)
        case .conflict(let reason, let next): .conflict(reason: reason, next: next)
        case .notFound(let reason): .notFound(reason)
        case .missing: .refused(reason: "the rule files have not arrived", next: "try again")
        }
    }
}
