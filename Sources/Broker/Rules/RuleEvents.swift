import Buffers
import MQTTCodec
import RuleEngine

/// Runs the rules that listen to `$events/…`. Confined to its shard.
final class RuleEvents {
    // Read on the message path: an event that no rule listens to costs this test.
    private(set) var wantsDelivered = false
    private(set) var wantsAcked = false
    private(set) var wantsQueued = false
    private(set) var wantsDropped = false
    private(set) var wantsDeliveryDropped = false
    private(set) var wantsAuthorization = false
    private(set) var wantsPing = false
    /// Whether some rule's columns need the publisher of a message that comes from another shard.
    private(set) var needsPublisher = false
    private(set) var sets: [EventName: RuleSetRunner] = [:]
    /// Those of `client.connected` and `client.disconnected`.
    private(set) var presenceSets: [RuleSetRunner] = []

    let context: EvaluationContext
    private let evaluator: RuleEvaluator
    private let window: EvaluationWindow
    private let event: MessageEvent
    private let ignoresSystemTopics: Bool
    /// It may run for every message, so it is not looked up.
    private var droppedSet: RuleSetRunner?

    init(evaluator: RuleEvaluator, window: EvaluationWindow, ignoresSystemTopics: Bool) {
        self.evaluator = evaluator
        self.window = window
        self.ignoresSystemTopics = ignoresSystemTopics
        context = evaluator.context
        event = evaluator.event
    }

    func install(_ snapshot: RuleSnapshot, from rules: ShardRules) {
        sets = snapshot.byEvent.mapValues { rules.makeSet($0) }
        droppedSet = sets[.messageDropped]
        wantsDelivered = sets[.messageDelivered] != nil
        wantsAcked = sets[.messageAcked] != nil
        wantsQueued = sets[.messageQueued] != nil
        wantsDropped = droppedSet != nil
        wantsDeliveryDropped = sets[.deliveryDropped] != nil
        wantsAuthorization = snapshot.byEvent[.clientCheckAuthzComplete]?.contains { !$0.isTopicArchive } ?? false
        wantsPing = sets[.clientPing] != nil
        presenceSets = [sets[.clientConnected], sets[.clientDisconnected]].compactMap { $0 }
        for event in [EventName.clientConnected, .clientDisconnected] {
            for sink in snapshot.byEvent[event]?.flatMap(\.directWorkers) ?? [] { sink.noteConnectionEvents() }
        }
        needsPublisher = wantsDelivered || wantsAcked || wantsQueued || wantsDropped || wantsDeliveryDropped
    }

    /// Whether the rows of a connection's event would overtake local rows, which are on their way into the shared log.
    var isMovingPresenceRows: Bool { presenceSets.contains(where: \.isMovingRows) }

    /// It is true while the node's own buffers may have undelivered events of connections.
    var hasMovablePresenceRows: Bool { presenceSets.contains(where: \.hasMovableRows) }

    /// Runs the rules that listen to an event of a client or of the node; its columns are made only for them.
    func run(_ kind: EventName, clientID: String, _ columns: () -> [(name: String, value: StoredValue)]) {
        guard let set = sets[kind] else { return }
        window.evaluateBacklog()
        let common: [(name: String, value: StoredValue)] = [
            ("event", .atom(Array(kind.rawValue.utf8))),
            ("timestamp", .integer(Int(context.nowNanoseconds / 1_000_000))),
            ("node", .string(Array(context.node.utf8))),
        ]
        let event = DictionaryEvent(common + columns())
        withBytes(clientID) { clientID in
            evaluator.run(
                set, event: event, kind: .notice, message: nil, clientID: clientID, topic: Bytes(start: nil, count: 0))
        }
    }

    func messageDropped(_ message: MessageView, reason: StaticString) {
        guard let set = droppedSet, !isIgnored(message) else { return }
        window.evaluateBacklog()
        event.reason = reason
        event.kind = .messageDropped
        event.receiver = nil
        evaluator.run(set, kind: .notice, about: message)
    }

    func checkFailed(_ message: MessageView, _ failure: CheckFailure) {
        let kind: EventName =
            failure.check.transformation == nil ? .schemaValidationFailed : .messageTransformationFailed
        guard let set = sets[kind], !isIgnored(message) else { return }
        window.evaluateBacklog()
        event.failure = failure
        event.kind = kind
        event.receiver = nil
        evaluator.run(set, kind: .notice, about: message)
        event.failure = nil
    }

    func messageDelivered(_ message: MessageView, as delivery: DeliveryTraits, session: Session) {
        guard let set = sets[.messageDelivered], !isIgnored(message) else { return }
        run(set, kind: .messageDelivered, message, delivery, session)
    }

    /// - Parameter properties: the acknowledgement's, encoded.
    func messageAcked(_ message: Message, as delivery: DeliveryTraits, properties: Bytes, session: Session) {
        withExtendedLifetime(message) {
            let view = message.view
            guard let set = sets[.messageAcked], !isIgnored(view) else { return }
            event.acknowledgement = properties
            run(set, kind: .messageAcked, view, delivery, session)
        }
    }

    /// A message that stems from this event raises none: each round of such a loop would multiply by the offline subscribers.
    /// - Parameter repeated: for an event that another holder of the session may raise again.
    func messageQueued(_ queued: QueuedMessage, session: Session, as repeated: RepeatedMessages.ExactlyOnce? = nil) {
        defer { withExtendedLifetime(queued.message) {} }
        var message = queued.message.view
        guard let set = sets[.messageQueued], !isIgnored(message), !message.traits.stemsFromQueuedEvent,
            message.traits.expiresAt > context.nowNanoseconds / 1_000_000
        else { return }
        message.traits.hops |= MessageTraits.queuedEventMark
        let delivery = DeliveryTraits(
            qos: queued.qos, isRetained: queued.isRetained, identifier: queued.identifiers.first)
        event.repeated = repeated
        run(set, kind: .messageQueued, message, delivery, session)
        event.repeated = nil
    }

    func deliveryDropped(_ message: MessageView, as delivery: DeliveryTraits, session: Session, reason: DropReason) {
        guard let set = sets[.deliveryDropped], !isIgnored(message) else { return }
        event.reason = reason.text
        run(set, kind: .deliveryDropped, message, delivery, session)
    }

    func deliveryRefused(_ message: MessageView, as delivery: DeliveryTraits, session: Session, code: ReasonCode) {
        window.evaluateBacklog()
        event.refusal = code
        deliveryDropped(message, as: delivery, session: session, reason: .refused)
        event.refusal = nil
    }

    private func isIgnored(_ message: MessageView) -> Bool {
        ignoresSystemTopics && message.topic.starts(with: "$SYS/".utf8)
    }

    private func run(
        _ set: RuleSetRunner, kind: EventName, _ message: MessageView, _ delivery: DeliveryTraits, _ session: Session
    ) {
        window.evaluateBacklog()
        event.kind = kind
        event.receiver = session.publisher
        event.delivery = delivery
        evaluator.run(set, kind: .delivery, about: message)
    }
}
