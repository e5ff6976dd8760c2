import RuleEngine

internal import Buffers

/// A stage of a rule's state that takes inputs.
protocol InputStage: AnyObject {
    /// Changes nothing if it rejects the input.
    func take(_ input: StateInput) throws(EvaluationError)
}

/// A store whose entries have deadlines, and what happens at them.
protocol TimedKeys: AnyObject {
    var keys: KeyStore { get }
    /// The deadline of a stored state, in the logic's own time.
    func deadline(of state: Bytes) -> Int64
    /// The rule's time at which a deadline is due.
    func dueTime(of deadline: Int64) -> Int64
    /// Removes the entry, or gives it a later deadline.
    /// - Parameter isClosing: the rule has ended before the deadline.
    func expire(_ slot: Int, isClosing: Bool)
    /// The rule's key that an entry belongs to, as ``ValueCodec`` writes values.
    func key(of slot: Int) -> Bytes
    /// The entry's client and topic, if it has ``DeviceKeys``. Valid until the next call.
    func devicePair(of slot: Int) -> Bytes?
    /// Ends an entry at an operator's command.
    /// - Returns: false if it has been forgotten already.
    func forget(_ slot: Int) -> Bool
}

extension TimedKeys {
    func deadline(of state: Bytes) -> Int64 { state.loadUnaligned(as: Int64.self) }
    func dueTime(of deadline: Int64) -> Int64 { deadline }
    func key(of slot: Int) -> Bytes { keys.index.key(of: slot) }
    func devicePair(of slot: Int) -> Bytes? { nil }

    func forget(_ slot: Int) -> Bool {
        while keys.index.isUsed(slot) { expire(slot, isClosing: true) }
        return true
    }
}

/// What one kind of rule does with the keys that reports list.
protocol KeyLogic: TimedKeys {
    /// Called before the records that follow a load.
    /// - Parameter isCurrent: false while the clock is that of inputs which are being replayed. Another call follows then.
    /// - Returns: false if it has stopped for a checkpoint, and has to be called again.
    func prepare(isCurrent: Bool) -> Bool
    func describe(_ slot: Int) -> KeyDescription
    /// Whether it has the message, the window or the alarm with this id. Takes time in proportion to the keys.
    func holds(_ id: StateTraceID) -> Bool
}

extension KeyLogic {
    func prepare(isCurrent: Bool) -> Bool { true }
    func holds(_ id: StateTraceID) -> Bool { false }
}

/// A logic whose keys outlast an edit that changes the fingerprint. [ADR-0050]
protocol InheritingLogic: KeyLogic {
    /// Whether this version of the rule has a use for a key of an earlier one.
    func wouldAdopt(_ slot: Int, from earlier: any InheritingLogic) -> Bool
    /// Adds a key of the version that has run before this one, if there is room for it.
    func adopt(_ slot: Int, from earlier: any InheritingLogic)
    /// Removes as much of a key as the other version has adopted.
    func remove(_ slot: Int, adoptedBy other: any InheritingLogic)
}

extension InheritingLogic {
    func wouldAdopt(_ slot: Int, from earlier: any InheritingLogic) -> Bool { true }
    func remove(_ slot: Int, adoptedBy other: any InheritingLogic) { keys.remove(slot) }
}

/// In the order of a listing.
package enum KeyStatus: String, Sendable, CaseIterable {
    case firing
    /// The timer of `sustained` runs.
    case pending
    /// The key has an open window.
    case open
    case active
}

struct KeyDescription {
    var status: KeyStatus
    var openWindows = 0
    var since: Int64?
    var due: Int64?
    /// What the key remembers, in the operator's arena.
    var values: () throws(EvaluationError) -> Value
}
