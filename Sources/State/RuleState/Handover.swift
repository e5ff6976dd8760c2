import Windows

/// Runs a ``KeyTransfer`` between two runs, one checkpoint at a time. Confined to the worker's thread.
struct Handover {
    /// One owns the ``Turn``, which retains the other.
    private unowned let source: StateRun
    private unowned let target: StateRun
    private var transfer: KeyTransfer
    /// The checkpoints that hold the last step.
    private var awaited: (source: Int, target: Int)

    init(_ selection: KeyTransfer.Selection, from source: StateRun, to target: StateRun) {
        self.source = source
        self.target = target
        awaited = (source.storeState(), 0)
        transfer = KeyTransfer(selection, from: source.state, to: target.state)
    }

    /// - Returns: whether the target's checkpoints have the keys, and the source's no longer do.
    mutating func step() -> Bool {
        guard target.hasCheckpoint(awaited.target), source.hasCheckpoint(awaited.source) else { return false }
        guard !transfer.isComplete else { return true }
        if transfer.isCopied {
            transfer.remove()
            awaited.source = source.requestCheckpoint()
        } else {
            transfer.copy()
            awaited.target = target.requestCheckpoint()
        }
        return false
    }
}
