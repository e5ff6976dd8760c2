import Buffers
import Topics

extension Shard {
    /// Messages that one turn of the loop publishes; the next turn goes on.
    private static let delayedBatch = 500
    private static let delayedBytes = 4 << 20
    /// Milliseconds until messages that could not be stored for all are published again.
    private static let delayedRetryInterval: Int64 = 1000

    /// Keeps a message until its time.
    /// - Returns: false when there are as many as may be, or it can't be stored; the message is counted then, and gone.
    @inline(never)
    func delay(_ message: MessageView, until dueAt: Int64) -> Bool {
        var message = message
        // The client's is over by then, and its name may stand for another message.
        message.traits.exchange = RecoveredExchanges.key(delayed: message.id, qos: message.traits.qos)
        let delayed = DelayedMessage(message: Message.make(copying: message), dueAt: dueAt)
        guard node.delayed.add(delayed) else {
            counters.delayedFull.add(1)
            if rules.wantsDropped { rules.messageDropped(message, reason: "delayed_full") }
            return false
        }
        guard persistDelayed(delayed) else {
            _ = node.delayed.remove(message.id)
            return false
        }
        counters.delayed.add(1)
        return true
    }

    /// Publishes what is due. Run by the first shard.
    func publishDelayed() {
        // What is due at the start is for other nodes' clients, too.
        guard node.letsClientsIn else { return }
        // While the disk is full, persistent sessions would miss them.
        guard !(durable?.refuses ?? false), !(durable?.isPlacing ?? false) else { return }
        // The next timer goes on.
        guard links?.isOverfull() != true else { return }
        let due = node.delayed.takeDue(now: wall, most: Self.delayedBatch, bytes: Self.delayedBytes)
        guard !due.isEmpty else { return }
        guard let durable, durable.keepPlaces(of: due) else { return publish(due) }
        durable.isPlacing = true
        durable.whenLogged { [unowned self] in
            durable.isPlacing = false
            publish(due)
        }
    }

    private func publish(_ due: [DelayedMessage]) {
        for delayed in due {
            // [MQTT-3.3.2-5]
            guard delayed.message.traits.expiresAt > wall else {
                dropped(delayed.message, reason: .expired)
                continue
            }
            guard !isOfBanned(delayed.message) else {
                dropped(delayed.message, reason: .banned)
                continue
            }
            // Rewritten before it waited: a rule whose result is delayed again would never let it go.
            publish(ofPresentSession(delayed.message), isRewritable: false)
        }
        if let durable {
            // Their entries are older than the removal then.
            durable.await(shards: entryShards(of: due))
            // Not before the sessions that it is for have it.
            durable.whenStored { [unowned self] isStored in
                if isStored {
                    for delayed in due { removeDelayed(delayed.message.header.id) }
                    durable.end(due.map(\.message.header.traits.exchange).filter { $0 != 0 })
                } else if durable.refuses {
                    // The disk is full: once more when there is room. What another node could not store stays on this one's disk until the next
                    // start, since others have it already.
                    node.delayed.restore(
                        due.map { DelayedMessage(message: $0.message, dueAt: wall + Self.delayedRetryInterval) })
                }
            }
        }
        execute { $0.publishDelayed() }
    }

    /// The client may have come back since with another session, which No Local has to know. [MQTT-3.8.3-3]
    private func ofPresentSession(_ message: Message) -> Message {
        var view = message.view
        guard let clientID = view.publisher?.clientID, let session = node.registry.find(clientID)?.session,
            session.id != view.traits.publisherID
        else { return message }
        view.traits.publisherID = session.id
        return withExtendedLifetime(message) { Message.make(copying: view) }
    }

    /// The broker's own message (a will, a rule's) after what topics can ask for; nil when it waits now or was refused.
    @inline(never)
    func prepared(_ message: Message, isRewritable: Bool) -> Message? {
        let view = message.view
        var result: Message? = message
        withSpecialTopic(view.topic, publisher: view.publisher, isRewritable: isRewritable) { special in
            guard case .topic(let topic, let dueAt) = special else {
                refuseTopic(view)
                result = nil
                return
            }
            var changed = view
            changed.topic = topic
            let claim = topicBehindDelay(view.topic)
            let publisher = view.publisher.map { publisher in
                view.traits.isRetained && publisher.access != nil && topic.baseAddress != claim.baseAddress
                    ? Publisher(publisher, claim: claim) : publisher
            }
            changed.publisher = publisher
            withExtendedLifetime(publisher) {
                if let dueAt {
                    _ = delay(changed, until: dueAt)
                    result = nil
                } else if topic.baseAddress != view.topic.baseAddress {
                    result = Message.make(copying: changed)
                }
            }
        }
        return result
    }

    @inline(never)
    func refuseTopic(_ message: MessageView) {
        counters.topicsRefused.add(1)
        if rules.wantsDropped { rules.messageDropped(message, reason: "topic_refused") }
    }
}
