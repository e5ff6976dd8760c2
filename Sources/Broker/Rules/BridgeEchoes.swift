import Buffers
import RuleEngine

/// Keeps the message of a source with No Local from going back to its broker under the same topic. Confined to its shard.
/// [ADR-0048]
final class BridgeEchoes {
    /// Set while the rules run for such a message, and for those that they republish.
    var topic: Bytes?
    /// By id, the topics of the actions that publish to its broker.
    var returnTopics: [String: Template] = [:]
    /// Set while the actions run for a row that has passed stored filters; see ``actions(echoing:_:)``.
    var storedActions = Bytes(start: nil, count: 0)
    private lazy var buffer = OutputBuffer()

    var isActive: Bool { topic != nil || !storedActions.isEmpty }

    /// The ids of the actions for which all the rows are echoes, each counted. Valid until the next call.
    func actions(echoing rows: RowList, _ context: TemplateContext) -> Bytes {
        guard topic != nil else { return Bytes(start: nil, count: 0) }
        buffer.removeAll()
        for id in returnTopics.keys
        where (0..<rows.count).allSatisfy({ isEcho(rows[$0], action: id, context) }) {
            buffer.append(counted: id)
        }
        return buffer.bytes
    }

    /// A row whose topic cannot be rendered is left to its action, which reports that.
    func isEcho(_ row: Value, action: String, _ context: TemplateContext) -> Bool {
        var stored = StoredReader(storedActions)
        while !stored.isAtEnd { if stored.counted().elementsEqual(action.utf8) { return true } }
        guard let topic, let template = returnTopics[action],
            let rendered = try? template.bytes(row: row, context: context)
        else { return false }
        return compareBytes(rendered, topic) == 0
    }
}
