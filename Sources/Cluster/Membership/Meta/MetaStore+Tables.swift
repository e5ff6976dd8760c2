extension MetaStore {
    /// Changes settings atomically, or one at a time if they are too many for one command. Blocks; not for an event loop.
    ///
    /// - Parameter done: told of the keys that are changed.
    package func configure(_ changes: [SettingChange], done: ([String]) -> Void = { _ in }) throws(MetaFailure) {
        let size = changes.reduce(0) { $0 + $1.key.utf8.count + ($1.value?.utf8.count ?? 0) + 16 }
        if size < MetaLimits.command - 1024 {
            try change(.configureAll(changes))
            return done(changes.map(\.key))
        }
        for one in changes {
            try change(.configure(key: one.key, value: one.value))
            done([one.key])
        }
    }

    /// Changes entries of a table, in as many commands as it takes. Blocks; not for an event loop.
    ///
    /// - Parameter expected: the version that the changes were made for; nil when any will do.
    /// - Throws: ``MetaFailure/conflict(reason:next:)`` when somebody else was first. What did not fit into the first command may then be
    ///   missing.
    package func changeTable(
        _ name: MetaTableName, _ changes: [TableChange], expected: UInt64?
    ) throws(MetaFailure) {
        var version = expected
        for part in try Self.parts(name, changes) {
            let isChanged = try change(.changeTable(name, part, expected: version)).changed
            if isChanged, let before = version { version = before + 1 }
        }
    }

    /// In parts that a command can carry.
    private static func parts(_ name: MetaTableName, _ changes: [TableChange]) throws(MetaFailure) -> [[TableChange]] {
        var parts: [[TableChange]] = []
        var size = MetaLimits.command
        for change in changes {
            let value = change.value?.count ?? 0
            guard change.key.count <= MetaLimits.tableKey, value <= MetaLimits.tableValue else {
                throw .refused(
                    reason:
                        "in a cluster, a name is limited to \(MetaLimits.tableKey) bytes and its value to \(MetaLimits.tableValue)",
                    next: "make it shorter")
            }
            let bytes = change.key.count + value + 16
            if size + bytes > MetaLimits.command - 1024 || parts[parts.count - 1].count == MetaLimits.tableChanges {
                parts.append([])
                size = 0
            }
            parts[parts.count - 1].append(change)
            size += bytes
        }
        return parts
    }
}
