import JSONTree

/// An entry of users, access lists or bans as a cluster keeps it. Equal entries have equal bytes.
package struct AccessRow: Sendable, Hashable {
    package var key: [UInt8]
    /// Nil removes it.
    package var value: [UInt8]?

    package init(key: [UInt8], value: [UInt8]?) {
        self.key = key
        self.value = value
    }
}

/// Users, access lists or bans: in memory, and in a file of the data directory. A node on its own changes them; in a cluster, rows
/// that all nodes have agreed on are put in their place.
package protocol AccessTable: Sendable {
    associatedtype Change: Sendable

    /// Makes all changes and writes the file, or makes none.
    /// - Returns: how many entries are not as before.
    @discardableResult
    func apply(_ changes: [Change]) throws(AccessFailure) -> Int

    /// What changes come to, as rows; nothing happens yet.
    /// - Throws: when one of them can't be made.
    func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow]

    /// All there is, the row without a key last: whoever has that one has them all.
    var rows: [AccessRow] { get }

    /// Puts committed rows in force, in memory.
    /// - Parameter replacesAll: whether there is nothing beside them.
    /// - Throws: for rows that can't be read; the others are in force then.
    func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure)

    /// Writes the file, so that a node that leaves its cluster has what was last in force.
    func save() throws(AccessFailure)
}

extension AccessTable {
    /// Reads rows one by one.
    /// - Returns: how many can't be read.
    static func read(_ rows: [AccessRow], _ body: (AccessRow, JSONValue?) throws(AccessFailure) -> Void) -> Int {
        var unreadable = 0
        for row in rows where !row.key.isEmpty {
            do throws(AccessFailure) {
                guard let value = row.value else {
                    try body(row, nil)
                    continue
                }
                guard let item = JSONValue(value) else { throw AccessFailure("it is not JSON") }
                try body(row, item)
            } catch { unreadable += 1 }
        }
        return unreadable
    }

    static func check(unreadable: Int, _ what: String) throws(AccessFailure) {
        guard unreadable > 0 else { return }
        throw AccessFailure("this version cannot read \(unreadable) \(what) of the cluster: upgrade this node")
    }
}
