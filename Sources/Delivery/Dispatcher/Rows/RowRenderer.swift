package import Buffers
package import RowQueue
package import RuleEngine

/// What a sink is told of the event besides the row. The bytes are borrowed for the call.
package struct RowEvent {
    /// Milliseconds since 1970.
    package var timestamp: Int64
    package var messageTime: MessageTime
    package var clientID: Bytes
    package var topic: Bytes
    package var messageID = SourceMessageID.none
    /// Whether the client and the topic are only keys for the order of rows, and no text.
    package var isKeyed = false
    /// The key of a rule's state. Unless it is empty, it orders the rows in place of the client and the topic.
    package var stateKey = Bytes(start: nil, count: 0)
    /// Set for a result of a rule's state, and the same whenever that is acted on. A rule's results count up from a random number.
    package var resultNumber: UInt64?
    /// Whether the event stems from a forwarded dead letter.
    package var isDeadLetter = false
    /// See ``RowHeader/Flags/isExactlyOnce``.
    package var isExactlyOnce = false
    /// No acknowledgement depends on its rows, so a buffer that is far beyond its bound drops them.
    package var isExpendable = false
    /// The event is a client's QoS 0 message and not a will, so a full buffer with `on_full: refuse` drops its rows.
    package var isQoS0 = false
    /// Unless 0, the shared log takes the row only from the holder of this session; see ``HolderCondition``.
    package var requiredEpoch: UInt64 = 0
    /// See ``RowTrace/archives``; 0 if the row's outcome is not recorded.
    package var archives: UInt64 = 0
    /// For a row that may be made again and is to keep its id; nil for a new id.
    package var deliveryID: DeliveryID?
    /// Unless 0, the row's age counts from this time instead of ``timestamp``.
    package var queuedAt: Int64 = 0
    package var isBackfilled = false
    /// An encoded ``ReplyRequest``; empty unless the action replies.
    package var replyRequest = Bytes(start: nil, count: 0)
    package var traceContext: TraceContext?

    package init(
        timestamp: Int64, clientID: Bytes = Bytes(start: nil, count: 0), topic: Bytes = Bytes(start: nil, count: 0)
    ) {
        self.timestamp = timestamp
        messageTime = MessageTime(timestamp)
        self.clientID = clientID
        self.topic = topic
    }
}

/// One rule's use of one sink. Shared by all shards.
package final class RuleUse: Sendable {
    package let ruleID: String
    /// How missing values are written where the whole row is.
    package let undefinedAs: JSON.UndefinedEncoding
    /// How the payload enters JSON.
    package let payloadEncoding: PayloadEncoding
    /// The rule's outputs whose text is JSON already; nil if the rule is not at hand, as when a queued row is rendered again.
    package let jsonTextOutputs: Set<String>?
    package let fieldLists: FieldListOutputs
    /// Whether the action's `on_error` takes the event of a row that cannot be rendered. Otherwise the row is a dead letter.
    let hasErrorAction: Bool
    let index: Int

    /// - Parameter index: of the use's counters in the worker; 0 where nothing is counted.
    package init(
        ruleID: String, undefinedAs: JSON.UndefinedEncoding, payloadEncoding: PayloadEncoding = .auto,
        jsonTextOutputs: Set<String>? = nil, fieldLists: FieldListOutputs = FieldListOutputs(),
        hasErrorAction: Bool = false, index: Int = 0
    ) {
        self.ruleID = ruleID
        self.undefinedAs = undefinedAs
        self.payloadEncoding = payloadEncoding
        self.jsonTextOutputs = jsonTextOutputs
        self.fieldLists = fieldLists
        self.hasErrorAction = hasErrorAction
        self.index = index
    }
}

/// Appends the text of a body that is in an archive's binary form.
package typealias RowUnpacker = @Sendable (Bytes, OutputBuffer) -> Void

/// The lengths of the parts that precede a row's body.
package struct RenderedParts {
    package var target = 0
    package var headers = 0
    /// See ``RowHeader/Flags/isPacked``.
    package var isPacked = false

    package init(target: Int = 0, headers: Int = 0) {
        self.target = target
        self.headers = headers
    }
}

/// Renders rows for a sink. Immutable; any thread.
package protocol RowRenderer: AnyObject, Sendable {
    /// Those of all templates, for the check against what a rule selects.
    var placeholders: [Template.Placeholder] { get }
    /// Whether it writes the whole row without a template.
    var writesWholeRow: Bool { get }
    /// Whether the templates use the delivery id.
    var showsDeliveryID: Bool { get }
    /// What `${meta.attempt}` is rendered as.
    var attempt: Int { get }
    /// The target of all rows, in the form in which a row would hold it; nil if each has its own.
    var constantTarget: [UInt8]? { get }
    /// Whether and where a frame holds its row, from which it is rendered again after an edit.
    var rowStorage: RowStorage { get }
    /// Whether it removes fields that must not be stored. A row that it cannot render is then not kept.
    var redacts: Bool { get }
    /// Hides the sink's secrets in what is shown of its rows.
    var mask: SecretMask { get }
    /// What the sink would do with a row of these parts; nil if there is nothing to show.
    func preview(target: Bytes, headers: Bytes, body: Bytes) -> RowPreview?
    /// Seconds to the east of UTC that dates in templates show, at that time.
    func utcOffset(at milliseconds: Int64) -> Int

    /// Appends target, header lines and body.
    /// - Throws: through ``TemplateContext/failure(_:in:)``, which names the field.
    func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts
}

extension RowRenderer {
    package var placeholders: [Template.Placeholder] { [] }
    package var writesWholeRow: Bool { true }
    package var showsDeliveryID: Bool { false }
    package var attempt: Int { 1 }
    package var rowStorage: RowStorage { .none }
    package var redacts: Bool { false }
    package var mask: SecretMask { .none }
    package func preview(target: Bytes, headers: Bytes, body: Bytes) -> RowPreview? { nil }
    package var constantTarget: [UInt8]? { [] }
    package func utcOffset(at milliseconds: Int64) -> Int { 0 }
}
