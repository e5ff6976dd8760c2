/// A table of the cluster's state, whose entries mean nothing to the cluster itself.
///
/// It may have 100,000 entries, so the loops over them are in this module, which is optimised.
package struct MetaTable: Hashable, Sendable {
    /// Goes up with each change.
    package var version: UInt64 = 0
    package private(set) var entries: [[UInt8]: [UInt8]] = [:]
    /// Of all keys and values.
    package private(set) var bytes = 0

    package init() {}

    /// Reads what ``write(to:)`` wrote.
    package init(
        from reader: inout MetaReader, maxEntries: Int, maxKeyBytes: Int, maxValueBytes: Int
    ) throws(MetaFormatError) {
        version = try reader.number()
        let pairs = try reader.list(limit: maxEntries) { reader throws(MetaFormatError) in
            (try reader.data(limit: maxKeyBytes), try reader.data(limit: maxValueBytes))
        }
        for (key, value) in pairs { _ = set(key, value) }
    }

    /// - Returns: whether the table has changed.
    package mutating func set(_ key: [UInt8], _ value: [UInt8]?) -> Bool {
        let before = value.map { entries.updateValue($0, forKey: key) } ?? entries.removeValue(forKey: key)
        guard before != value else { return false }
        if let before { bytes -= key.count + before.count }
        if let value { bytes += key.count + value.count }
        return true
    }

    /// Equal tables give equal bytes.
    package func write(to writer: inout MetaWriter) {
        writer.number(version)
        writer.list(entries.keys.sorted { $0.lexicographicallyPrecedes($1) }) { writer, key in
            writer.data(key)
            writer.data(entries[key] ?? [])
        }
    }

    /// A hash of the entries that does not depend on their order.
    package func contentHash(seed: UInt64) -> UInt64 {
        entries.reduce(0) { $0 &+ metaHash($1.value, metaHash($1.key, seed)) }
    }
}
