import Buffers
import RuleEngine

/// The births that one shard has read from the retained store. While none changes, a look-up takes no lock and allocates
/// nothing. Confined to one thread.
final class BirthCache {
    private final class Entry {
        let topic: [UInt8]
        /// Nil if the store has none.
        let record: Message?
        let birth: SparkplugBirth?
        /// The store's ``RetainedStore/birthChanges`` when it last had this record.
        var changes = 0

        init(topic: Bytes, record: Message?, scratch: Arena) {
            self.topic = Array(topic)
            self.record = record
            // A damaged record counts as no birth, which each message with an alias reports.
            birth = record.flatMap { try? SparkplugBirth($0.view.payload, scratch: scratch) }
        }

        var byteCount: Int { 128 + topic.count + (record?.byteCount ?? 0) + (birth?.byteCount ?? 0) }
    }

    /// Beyond it, arbitrary entries make room.
    private static let maxBytes = 128 << 20

    private let store: RetainedStore
    /// By the topic's hash.
    private var entries: [UInt64: Entry] = [:]
    private var bytes = 0

    init(store: RetainedStore) { self.store = store }

    /// - Parameters:
    ///   - topic: of a ``BirthRecord``.
    ///   - latest: milliseconds since 1970; a birth that was received later is ignored.
    /// - Returns: a birth that the cache retains until the next call.
    func birth(at topic: Bytes, notAfter latest: Int64 = .max, scratch: Arena) -> SparkplugBirth? {
        let entry = entry(at: topic, scratch)
        return entry.record?.traits.receivedAt ?? 0 <= latest ? entry.birth : nil
    }

    private func entry(at topic: Bytes, _ scratch: Arena) -> Entry {
        let hash = topicHash(topic)
        let changes = store.birthChanges
        var known = entries[hash]
        if known?.topic.withUnsafeBytes({ compareBytes($0, topic) }) != 0 { known = nil }
        if let known, known.changes == changes { return known }
        let record = store.message(on: topic)
        let entry = known.flatMap { $0.record === record ? $0 : nil } ?? add(topic, hash, record, scratch)
        entry.changes = changes
        return entry
    }

    private func add(_ topic: Bytes, _ hash: UInt64, _ record: Message?, _ scratch: Arena) -> Entry {
        let entry = Entry(topic: topic, record: record, scratch: scratch)
        bytes += entry.byteCount - (entries.removeValue(forKey: hash)?.byteCount ?? 0)
        if bytes > Self.maxBytes {
            // Many at once, since a dictionary takes ever longer to find its first entry.
            for key in Array(entries.keys) where bytes > Self.maxBytes / 8 * 7 {
                bytes -= entries.removeValue(forKey: key)?.byteCount ?? 0
            }
        }
        entries[hash] = entry
        return entry
    }
}
