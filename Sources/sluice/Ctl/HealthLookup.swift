import Access
import Buffers
import Control
import Management

/// Asks a node for the cluster's verdicts when the first one is needed, so that they are not older than the counters
/// beside them.
final class HealthLookup {
    private let client: ControlClient
    private let kind: HealthQuery.Kind
    private var verdicts: [String: Health]?

    init(_ kind: HealthQuery.Kind, on node: NodeSession) {
        client = node.client
        self.kind = kind
    }

    func verdict(of id: String) throws -> Health {
        if verdicts == nil {
            verdicts = try client.run(HealthOperations.verdicts, .init(kind)).byID(kind)
        }
        return verdicts?[id] ?? .notReported
    }

    func adding<Record: HasHealth>(to record: Record) throws -> Record {
        var record = record
        record.health = try verdict(of: record.id)
        return record
    }
}

protocol HasHealth {
    var id: String { get }
    var health: Health? { get set }
}

extension RuleRecord: HasHealth {}
extension SinkRecord: HasHealth {}
extension NodeOperations.Listener: HasHealth {}

extension Optional where Wrapped == Health {
    /// For a list.
    var word: String { (self ?? .notReported).state.rawValue }

    func fields(width: Int) -> String {
        let health = self ?? .notReported
        return Text.fields(width: width, [("health", "\(health.label): \(health.message)"), ("next", health.next)])
    }

    /// The section of a `show`.
    var section: String {
        let health = self ?? .notReported
        let lines = ["\(health.label): \(health.message)"] + (health.next.map { ["Next: \($0)"] } ?? [])
        return "Health:\n" + lines.lines { "  \($0.escaped)" }
    }
}

extension Health {
    var label: String { "\(state.rawValue) (\(reason))" }
}

extension HealthSummary {
    private static let maxLines = 5

    /// One line of counts, and the worst problems. Empty while nothing needs attention.
    var text: String {
        let kinds = [("rules", rules), ("actions", actions), ("listeners", listeners), ("subscribers", subscribers)]
        let parts = kinds.compactMap { name, counts -> String? in
            let found = Health.State.allCases.filter(\.needsAttention).compactMap { state in
                counts[state.rawValue].flatMap { $0 > 0 ? "\($0) \(state.rawValue)" : nil }
            }
            return found.isEmpty ? nil : "\(name): \(found.joined(separator: ", "))"
        }
        guard !parts.isEmpty else {
            return missingNodes.isEmpty ? "" : "Health: \(missingNodes.joined(separator: ", ")) did not report.\n"
        }
        return "Health of \(parts.joined(separator: "; "))\n"
            + problems.prefix(Self.maxLines).lines {
                "  \($0.kind.rawValue) \(ShortForm.naming($0.id)) is \($0.health.label): \($0.health.message)".escaped
            }
    }
}
