package import RowQueue
package import RuleEngine

/// Publishes the message that an action makes of a row. Called on a sink's thread; the row is borrowed.
///
/// The completion learns whether the message's sessions and stored queues have committed it. It must not block, and is not
/// called if the node stops first.
package typealias DeadLetterPublisher =
    @Sendable (
        RepublishAction, _ row: Value, TemplateContext, ArchivedParent?,
        _ completion: @escaping @Sendable (_ isCommitted: Bool) -> Void
    ) -> Void

/// The archived message that a dead letter's row was made of.
package struct ArchivedParent: Sendable {
    package let id: SourceMessageID
    /// Records the message that is published for the dead letter. It does not block.
    package let noteChild: @Sendable (SourceMessageID, _ topic: String) -> Void
}

/// What a node offers for dead letters and for the outcomes of rows.
struct DeadLetterOutlets: Sendable {
    let queues: RowQueues
    let publish: DeadLetterPublisher
    /// Of the running sink with that id.
    let injector: @Sendable (String) -> RowInjector?
    /// Of that queue's running sink.
    let queueInjector: @Sendable (ActionQueue) -> RowInjector?
    /// Of the running archives.
    let archives: @Sendable () -> [RowInjector]

    var recorder: OutcomeRecorder { OutcomeRecorder(runtime: queues.runtime, archives: archives) }
}
