import Storage

/// What the notes of one log's rows stand for. It reads one row for each note. Confined to one thread.
final class RowNotes {
    /// What the rows with one note have in common.
    struct Meaning {
        var use = UseKey.unknown
        /// The bytes that a stored row has besides its frame.
        var overhead = 0
        /// The note has the slot of the row's order key under the ``slotRule``.
        var hasSlot = false
    }

    enum Lookup {
        case found(Meaning)
        case damaged
        case removed
        case unread(ReadResult)
    }

    /// What the store adds to an entry, roughly.
    private static let entryOverhead = 56

    /// That of the action's version that the rows are read for.
    var slotRule: SlotRule?
    /// Of the last row that it has read.
    private(set) var overhead = 0
    /// By stream id, whether the note has a slot, and the note without it.
    private var known: [[UInt64]: Meaning] = [:]

    /// - Parameter origin: see ``RowStream/withRow(_:origin:_:)``.
    func lookUp(_ entry: ListedMessage, of stream: RowStream, origin: UInt64, _ reader: EntryReader)
        -> Lookup
    {
        func name(hasSlot: Bool) -> [UInt64] {
            [stream.id, hasSlot ? 1 : 0, UInt64(hasSlot ? entry.note & ~SlotRule.slotMask : entry.note)]
        }
        if let meaning = known[name(hasSlot: true)] ?? known[name(hasSlot: false)] { return .found(meaning) }
        var lookup = Lookup.removed
        _ = reader.forgetLost()
        let result = reader.read(entry.position..<entry.position + 1, of: stream.id) { message in
            lookup = .damaged
            _ = stream.withRow(message, origin: origin) { row in
                let hasSlot = slotRule?.note(of: row.frame, use: row.use.note) == entry.note && !row.hasForeignKey
                overhead = Self.entryOverhead + message.body.count - row.frame.length
                let meaning = Meaning(use: row.use, overhead: overhead, hasSlot: hasSlot)
                known[name(hasSlot: hasSlot)] = meaning
                lookup = .found(meaning)
            }
        }
        return result != .complete ? .unread(result) : reader.lost.isEmpty ? lookup : .damaged
    }
}
