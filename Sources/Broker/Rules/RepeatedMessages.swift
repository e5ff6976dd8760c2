import RowQueue

/// The messages of this tick that may be published twice, after a crash, a fence or a takeover. Confined to its shard. [ADR-0009]
final class RepeatedMessages {
    /// A message that is published again unless the session log records that it was published here.
    struct ExactlyOnce {
        /// The same wherever it is published, and its rows' ids derive from it. Nil if there is no such value.
        var key: DeliveryID?
        /// See ``RowEvent/requiredEpoch``.
        var requiredEpoch: UInt64 = 0
    }

    private var exactlyOnce: [MessageID: ExactlyOnce] = [:]
    /// Those that an earlier run has published, with the sinks that have their rows. See ``RowJournal``.
    private var journaled: [MessageID: Set<String>] = [:]

    @inline(__always)
    var hasJournaled: Bool { !journaled.isEmpty }

    func note(_ id: MessageID, as message: ExactlyOnce) { exactlyOnce[id] = message }

    @inline(__always)
    func exactlyOnce(_ id: MessageID) -> ExactlyOnce? { exactlyOnce.isEmpty ? nil : exactlyOnce[id] }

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
