import Logging
import Windows

/// The time in which one version of a rule takes inputs, and moves keys from and to the others. They must not change
/// meanwhile, so it ends when one of them begins a turn or is loaded again. Confined to the worker's thread. [ADR-0050]
struct Turn {
    /// The other versions that may have keys.
    let others: [StateRun]
    /// The version has ended, and takes no more inputs in this turn.
    private(set) var isClosing = false
    private var handovers: [Handover] = []
    /// The end of the inputs whose keys it has asked for.
    private var recalledThrough: UInt64?

    /// Nil until the others have stored their changes and their results have been acted on, so that no `resolved`
    /// overtakes its `firing`.
    init?(after others: [StateRun]) {
        guard others.count(where: { $0.pause() }) == others.count else { return nil }
        self.others = others
    }

    var isMovingKeys: Bool { !handovers.isEmpty }

    /// Takes back the copies of the run's keys, so that none of them ends twice.
    mutating func recallCopies(to run: StateRun) { handovers = others.map { Handover(.duplicated, from: $0, to: run) } }

    /// Fetches the keys of the inputs that the cursor has read.
    /// - Returns: whether the run has them.
    mutating func recallKeys(of cursor: InputCursor, to run: StateRun) -> Bool {
        if !others.isEmpty, exchange(&recalledThrough, with: cursor.readEnd) != cursor.readEnd {
            var keys = KeyTransfer.InputKeys()
            cursor.peek { keys.add($0) }
            handovers = others.map { Handover(.needed(keys), from: $0, to: run) }
        }
        return moveKeys()
    }

    mutating func beginClosing(_ run: StateRun, heir: StateRun?) {
        assert(handovers.isEmpty && (heir == nil || others.contains { $0 === heir }), "The heir is paused.")
        isClosing = true
        guard let heir, run.state.hasTransferableKeys else { return }
        handovers = [Handover(.inherited, from: run, to: heir)]
        run.queues.context.logger.info(
            "An earlier version of a rule hands over its keys.",
            metadata: ["rule.id": "\(run.queues.name.ruleID)", "state.keys": "\(run.state.keyCount)"])
    }

    /// - Returns: whether all have been moved.
    mutating func moveKeys() -> Bool {
        while !handovers.isEmpty {
            guard handovers[0].step() else { return false }
            handovers.removeFirst()
        }
        return true
    }
}
