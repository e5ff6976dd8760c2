package import Buffers

/// Hears what applying an entry does, before it is committed to the store. The leader tells the nodes of it. An observer
/// must not change the machine, apart from ``SessionState/feed``.
package protocol SessionObserver: AnyObject {
    func reachedBarrier(_ token: UInt64)
    /// A node has been registered or fenced, or one of its batches has been applied.
    func changed(node run: UInt64)
    /// The session has a new epoch, and perhaps a new holder.
    func granted(_ session: SessionState)
    func granted(delayed key: [UInt8], _ delayed: DelayedState)
    /// - Parameter client: empty unless another connection is known to have taken the session.
    func revoked(epoch: UInt64, client: [UInt8], from holder: Holder)
    func refused(_ attach: Attach, of run: UInt64, _ refusal: Attach.Refusal, session: SessionState)
    /// The holder has reported another connection, or none.
    func reconnected(_ session: SessionState)
    /// - Parameter bodyNumber: equal for consecutive calls with one body.
    func queued(_ session: SessionState, position: UInt64, _ note: QueueNote, body: Bytes, bodyNumber: UInt64)
    func acknowledged(_ session: SessionState)
    /// The queue is full, and this message is about to be removed.
    func dropping(_ session: SessionState, position: UInt64)
    /// An ended session's messages were deleted without being read.
    func discarded(_ count: Int, reason: UInt8, at holder: Holder)
    /// No persistent session is left for a shared group's message, or for the only copy of another message.
    func foundNoSubscriber(_ publish: Publish, from run: UInt64)
    func changed(filter: FilterKey, isPresent: Bool)
    /// Follows the change of the filters, if there was one.
    func subscribed(to filter: FilterKey)
}
