package import Buffers
package import RowQueue
package import RuleEngine
package import Windows

/// What the state worker needs of the broker. It is called on the worker's thread, and must not block.
package protocol StateHost: AnyObject, Sendable {
    /// Has a shard run the rule's actions, and remove the results in the batch that stores their effects.
    func act(on results: ResultBatch, done: @escaping @Sendable (ResultBatch.Outcome) -> Void)
    /// Has a shard record the notes of results that no action gets, and remove the results.
    func discard(_ results: ResultBatch, done: @escaping @Sendable (ResultBatch.Outcome) -> Void)
    /// Whether results wait for a rule that is gone.
    func setMissing(_ isMissing: Bool, rule id: String)
    /// Filters have held back so many more rows.
    func count(held: [GateVerdict: Int], of ruleID: String)
    /// Takes and resets the counts of unusable values and missing keys.
    func countUnusedInputs(in context: EvaluationContext, of ruleID: String, at milliseconds: Int64)
}

/// Committed results of one state, in order.
package struct ResultBatch: Sendable {
    package enum Outcome: Sendable {
        case committed
        /// Nothing was done, because a sink or the log cannot keep up.
        case postponed
        /// The actions have run, and the log may or may not record that.
        case unknown
        /// This node has no version of the rule.
        case noRule
    }

    package let state: StateName
    let log: SharedRowLog
    let queueID: UInt64
    let positions: Range<UInt64>
    /// Each has a unique number and then ``StateResult``s, or is a ``NoteBlock``.
    let blocks: [[UInt8]]

    /// - Parameter body: gets each result with an id that is the same whenever it is read. Its low 16 bits are zero.
    package func forEach(_ body: (StateResult, DeliveryID) -> Void) {
        for block in blocks {
            block.withUnsafeBytes { bytes in
                var input = StoredReader(bytes)
                var id = DeliveryID(high: input.integer(), low: 0)
                while !input.isAtEnd, let result = StateResult(&input) {
                    id.low += 1 << 16
                    body(result, id)
                }
            }
        }
    }

    package var hasOnlyNotes: Bool { blocks.allSatisfy(NoteBlock.isOne) }

    /// The notes that no result has.
    package func forEachNote(_ body: (StateNote) -> Void) { for block in blocks { NoteBlock.forEach(in: block, body) } }

    /// Changes whenever this node becomes the leader.
    package var leadership: Int? { log.leadership }

    package func appendRemoval(to commands: OutputBuffer) {
        RowCommand.take(queueID: queueID, positions).append(to: commands)
    }

    /// The same, for a shard that has no batches.
    package func remove(completion: @escaping RowLog.Completion) {
        let batch = RowLogBatch()
        appendRemoval(to: batch.commands)
        log.submit(batch, completion: completion)
    }
}
