/// The messages of this tick that a crash or a fence may have published twice. Confined to its shard. [ADR-0009]
final class RepeatedMessages {
    /// They are published again if the node is fenced before the session log has recorded them.
    private var exactlyOnce: Set<MessageID> = []
    /// Those that an earlier run has published, with the sinks that have their rows. See ``RowJournal``.
    private var journaled: [MessageID: Set<String>] = [:]

    @inline(__always)
    var hasJournaled: Bool { !journaled.isEmpty }

    func noteExactlyOnce(_ id: MessageID) { exactlyOnce.insert(id) }

    @inline(__always)
    func isExactlyOnce(_ id: MessageID) -> Bool { !exactlyOnce.isEmpty && exactlyOnce.contains(id) }

    func note(_ id: MessageID, storedIn sinks: Set<String>?) { journaled[id] = sinks }

    /// The sinks that have the message's rows from an earlier run.
    @inline(never)
    func sinks(having message: MessageView?) -> Set<String>? { message.flatMap { journaled[$0.id] } }

    @inline(__always)
    func removeAll() {
        if !journaled.isEmpty { journaled = [:] }
        if !exactlyOnce.isEmpty { exactlyOnce.removeAll(keepingCapacity: true) }
    }
}
