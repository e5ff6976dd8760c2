import Buffers

/// Finds each metric's entry in a message's column `sparkplug_metrics`.
struct SparkplugDefinitions {
    private let entries: Value
    /// Set if the positions do not match, because an archive's redaction has removed metrics.
    private var index: (byAlias: [UInt64: Value], byName: [[UInt8]: Value])?

    /// - Parameter payload: decoded.
    init(_ entries: Value, of payload: Value) {
        self.entries = entries
        guard entries.kind == .array, entries.count != SparkplugFields(payload)["metrics"].count else { return }
        index = ([:], [:])
        for entry in entries.elements.map(SparkplugFields.init) {
            if let alias = entry.alias { index?.byAlias[alias] = entry.object }
            index?.byName[Array(entry["name"].bytes)] = entry.object
        }
    }

    /// Stored entries are outside data, so one counts only if it has the metric's name, or else its alias.
    func definition(of metric: SparkplugFields, at position: Int) -> SparkplugFields {
        let name = metric["name"].bytes
        let found = index.map { index in
            (name.isEmpty ? metric.alias.flatMap { index.byAlias[$0] } : index.byName[Array(name)]) ?? .undefined
        }
        let entry = SparkplugFields(found ?? entries.element(position + 1))
        let isOwn =
            name.isEmpty
            ? metric.alias != nil && metric.alias == entry.alias : compareBytes(name, entry["name"].bytes) == 0
        return isOwn ? entry : SparkplugFields(.undefined)
    }
}
