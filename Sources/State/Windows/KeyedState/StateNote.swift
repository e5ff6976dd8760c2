package import Buffers
import RuleEngine

/// What an archive records things under: a message, a window's row, or an alarm from its timer's start to its end.
package struct StateTraceID: BitwiseCopyable, Sendable, Hashable {
    /// Milliseconds since 1970. An archive looks for the id's records from about then on.
    package var high: UInt64
    package var low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
}

/// An id, and the keys of the archives that record it.
package struct StateTrace: BitwiseCopyable, Sendable, Equatable {
    static let storedBytes = 24

    package var id: StateTraceID
    package var archives: UInt64

    package init(_ id: StateTraceID, archives: UInt64) {
        self.id = id
        self.archives = archives
    }

    init(_ input: inout StoredReader) {
        self.init(StateTraceID(high: input.integer(), low: input.integer()), archives: input.integer())
    }

    func append(to output: OutputBuffer) {
        output.append(littleEndian: id.high)
        output.append(littleEndian: id.low)
        output.append(littleEndian: archives)
    }
}

/// What a rule's state has done with an archived message, or with a window or an alarm that has one. Times are
/// milliseconds since 1970, and 0 where they do not apply. Notes are stored, so the enumerations only grow. [ADR-0038]
package struct StateNote: Sendable, Equatable {
    package enum Kind: UInt8, Sendable, CaseIterable {
        /// The message is in ``windows`` windows, and ``link`` is the row of the first.
        case counted
        /// The message has reached the alarm ``link``.
        case timed
        /// An alarm has no use for the message.
        case ignored
        case row
        /// WHERE or HAVING was false.
        case noRow
        case heldBack
        case rejected
        /// A sliding window or an alarm has ended without a row.
        case ended
    }

    package enum Label: UInt8, Sendable, CaseIterable {
        case none
        /// Kinds of windows. A message is in the `sliding` ones that end from ``start`` to ``end``, and has come after
        /// a `revised` one had closed.
        case aligned, revised, session, count, sliding
        /// What a message has done to an alarm's timer.
        case started, running, cleared
        /// Kinds of an alarm's rows. A message is `firing` if the alarm was already.
        case firing, reminder, resolved
        /// The table of `silent` lacks the key.
        case unwatched
    }

    /// Why a window or an alarm has ended before its time.
    package enum Ending: UInt8, Sendable, CaseIterable { case none, message, expired, forgotten, ruleChanged }

    package var kind: Kind
    package var subject: StateTrace
    /// By the rule's clock.
    package var time: Int64
    /// How many inputs the state had taken. It orders the notes of one millisecond.
    package var position: Int64 = 0
    package var label = Label.none
    package var ending = Ending.none
    /// Of a window's row: the key's next row.
    package var link: StateTraceID?
    package var start: Int64 = 0
    package var end: Int64 = 0
    /// When the window closes, or the timer runs out.
    package var due: Int64 = 0
    package var windows: Int64 = 0
    /// The name of a filter or an error. It holds nothing of the message.
    package var cause = ""

    package init(_ kind: Kind, about subject: StateTrace, at time: Int64) {
        self.kind = kind
        self.subject = subject
        self.time = time
    }

    /// Nil if the bytes are damaged, or of a later version.
    package init?(_ bytes: Bytes) {
        var input = StoredReader(bytes)
        guard let kind = Kind(rawValue: input.byte()), let label = Label(rawValue: input.byte()),
            let ending = Ending(rawValue: input.byte())
        else { return nil }
        self.init(kind, about: StateTrace(&input), at: input.integer())
        (self.label, self.ending, position) = (label, ending, input.integer())
        if input.flag() { link = StateTraceID(high: input.integer(), low: input.integer()) }
        (start, end, due, windows) = (input.integer(), input.integer(), input.integer(), input.integer())
        cause = input.text()
        guard !input.hasFailed else { return nil }
    }

    func append(to output: OutputBuffer) {
        output.append(kind.rawValue)
        output.append(label.rawValue)
        output.append(ending.rawValue)
        subject.append(to: output)
        output.append(littleEndian: time)
        output.append(littleEndian: position)
        output.append(flag: link != nil)
        if let link {
            output.append(littleEndian: link.high)
            output.append(littleEndian: link.low)
        }
        output.append(littleEndian: start)
        output.append(littleEndian: end)
        output.append(littleEndian: due)
        output.append(littleEndian: windows)
        output.append(counted: cause)
    }

    func changed(to kind: Kind, cause: String = "") -> StateNote {
        var note = self
        (note.kind, note.cause) = (kind, cause)
        return note
    }
}

/// The notes of an operator that have no result to travel with.
final class StateNotes {
    /// Each is counted.
    let buffer = OutputBuffer()
    /// A FOREACH gives the same note for many inputs.
    private var last: StateNote?
    /// Ids are public, so they must not show the numbers that the seeds of the rule's hashes are drawn from.
    private let seed: DigestSeed
    private var idCount: UInt64 = 0

    init(_ random: RandomSource) {
        var random = random
        seed = DigestSeed(&random)
    }

    func add(_ note: StateNote) {
        last?.position = note.position
        guard note != last else { return }
        last = note
        buffer.appendCounted { note.append(to: buffer) }
    }

    func makeID(at time: Int64) -> StateTraceID {
        idCount += 1
        return StateTraceID(high: UInt64(max(0, time)), low: withUnsafeBytes(of: idCount, seed.digest).first)
    }
}
