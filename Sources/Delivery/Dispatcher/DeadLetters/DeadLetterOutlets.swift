import RowQueue

/// What a node offers for dead letters, for replies and for the outcomes of rows.
struct DeadLetterOutlets: Sendable {
    let queues: RowQueues
    let publish: MessagePublisher
    /// Of the running sink with that id.
    let injector: @Sendable (String) -> RowInjector?
    /// Of that queue's running sink.
    let queueInjector: @Sendable (ActionQueue) -> RowInjector?
    /// Of the running archives.
    let archives: @Sendable () -> [RowInjector]
    let catalog = ActiveCatalog()

    var recorder: OutcomeRecorder { OutcomeRecorder(runtime: queues.runtime, archives: archives) }
}
