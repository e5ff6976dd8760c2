import Buffers
package import RowQueue
package import RuleEngine
import Synchronization

/// Publishes messages in order, up to the first that is refused. That one and the later ones have no fate. Called on a sink's thread.
///
/// The completion learns whether sessions and stored queues have committed those with a fate; an invalid message is left out.
/// If the very first message is refused, it gets false. It must not block, and is not called if the node stops first.
package typealias MessagePublisher =
    @Sendable ([OutgoingMessage], _ completion: @escaping @Sendable (_ isCommitted: Bool) -> Void) -> Void

/// A message that a sink's worker has made of a row, on its way to a shard.
///
/// `@unchecked Sendable`: it owns the bytes of ``content``, which never change.
package final class OutgoingMessage: @unchecked Sendable {
    package enum Kind: Sendable {
        case deadLetter
        /// - hops: how many rules the message has passed through, including its own.
        case reply(hops: UInt8)
    }

    /// What the shard has done with it.
    package enum Fate: Sendable {
        case published(SourceMessageID)
        case invalid(reason: String)
    }

    /// Valid for the lifetime of this object.
    package let content: RepublishedMessage
    package let kind: Kind
    package let ruleID: String
    /// The message that the row was made of, if that is archived.
    package let parent: SourceMessageID?
    private let arena: Arena
    private let guardedFate = Mutex<Fate?>(nil)

    init(copying message: RepublishedMessage, _ kind: Kind, ruleID: String, of frame: RowFrame) throws(EvaluationError)
    {
        let arena = Arena(chunkSize: 512)
        arena.admit(inputBytes: message.payload.count)
        func copy(_ bytes: Bytes) throws(EvaluationError) -> Bytes { try arena.string(copying: bytes).bytes }
        let pairs = try arena.allocate((name: Bytes, value: Bytes).self, count: message.userProperties.count)
        for (index, pair) in message.userProperties.enumerated() {
            pairs[index] = (try copy(pair.name), try copy(pair.value))
        }
        var content = message
        content.topic = try copy(message.topic)
        content.payload = try copy(message.payload)
        content.from = try copy(message.from)
        content.userProperties = UnsafeBufferPointer(pairs)
        content.contentType = try message.contentType.map(copy)
        content.responseTopic = try message.responseTopic.map(copy)
        content.correlationData = try message.correlationData.map(copy)
        self.content = content
        self.kind = kind
        self.ruleID = ruleID
        self.arena = arena
        parent = frame.trace?.messageID
    }

    /// Nil until a shard has taken it. Any thread.
    package var fate: Fate? {
        get { guardedFate.withLock { $0 } }
        set { guardedFate.withLock { $0 = newValue } }
    }

    var publishedID: SourceMessageID? { if case .published(let id) = fate { id } else { nil } }
    var byteCount: Int { arena.used }
}
