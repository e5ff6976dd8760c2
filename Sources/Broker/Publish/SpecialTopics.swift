import Access
import Buffers
import Topics

/// Topics that need more than routing: `$delayed/…`, `$SYS/…`, and those that `rewrite` rules or a mountpoint change. Confined to its shard.
final class SpecialTopics: TopicCheck {
    enum Resolution {
        /// - dueAt: for a delayed message, in milliseconds since 1970.
        case topic(Bytes, dueAt: Int64?)
        case refused
    }

    /// What becomes of a message of the broker itself.
    enum Preparation {
        /// - dueAt: for a delayed message, in milliseconds since 1970.
        case publish(Message, dueAt: Int64?)
        case refused
    }

    private let context: ShardContext
    private let rewriter: TopicRewriter?
    private let rewritesPublishes: Bool
    private let delayed: DelayedStore
    private let retained: RetainedPublisher
    private let access: AccessControl?
    private let rules: RuleStage
    private let recorder: (any DelayedRecording)?

    init(
        delayed: DelayedStore, retained: RetainedPublisher, access: AccessControl?, rules: RuleStage,
        recorder: (any DelayedRecording)?,
        context: ShardContext
    ) throws(RewriteError) {
        let rewrites = context.settings.topics.rewrites
        let rewriter = rewrites.isEmpty ? nil : try TopicRewriter(rewrites)
        self.context = context
        self.rewriter = rewriter
        rewritesPublishes = rewriter?.rewritesPublishes ?? false
        self.delayed = delayed
        self.retained = retained
        self.access = access
        self.rules = rules
        self.recorder = recorder
    }

    /// The one test on the message path.
    @inline(__always)
    func applies(to topic: Bytes) -> Bool { topic.first == UInt8(ascii: "$") || rewritesPublishes }

    /// The topic that access rules apply to: without `$delayed/seconds/`, which must not hide it.
    func authorizedTopic(_ topic: Bytes) -> Bytes {
        guard context.settings.topics.delayedEnabled,
            case .delayed(let inner, _) = DelayedTopic(topic, now: context.wall)
        else { return topic }
        return inner
    }

    /// Without authorization, clients may not publish to `$SYS`. With it, the authorizers decide later.
    func isOpenToClients(_ topic: Bytes) -> Bool {
        access?.authorizes == true || AuthorizationChain.isOpenWithoutRules(topic)
    }

    /// Applies the `rewrite` rules and then the mountpoint to a subscription's filter, and keeps its prefix.
    /// - Returns: nil if the result is not a valid filter.
    func resolve(filter: String, publisher: Publisher) -> String? {
        guard rewriter != nil else { return mount(filter: filter, publisher: publisher) }
        let plain = Subscription.topicFilter(of: filter)
        switch withBytes(plain, { rewrite(.subscribe, $0, publisher: publisher) }) {
        case .unchanged: return mount(filter: filter, publisher: publisher)
        case .refused: return nil
        case .topic(let bytes):
            let result = String(decoding: Array(filter.utf8.dropLast(plain.utf8.count)) + bytes, as: UTF8.self)
            return mount(filter: result, publisher: publisher)
        }
    }

    /// Puts the client's mountpoint after `$share/group/` and before the rest.
    /// - Returns: nil if the result is not a valid filter.
    func mount(filter: String, publisher: Publisher) -> String? {
        var result = filter
        if let mountpoint = publisher.access?.mountpoint, !mountpoint.isEmpty {
            let plain = Subscription.topicFilter(of: filter)
            guard withBytes(mountpoint + plain, TopicSyntax.isFilter) else { return nil }
            result = String(decoding: filter.utf8.dropLast(plain.utf8.count), as: UTF8.self) + mountpoint + plain
        }
        return result.utf8.count <= TopicSyntax.maximumLength ? result : nil
    }

    /// Calls `body` with the mountpoint put after `$delayed/seconds/` and before the rest of a topic.
    /// The bytes are valid only during `body`, and nil if they would be too long.
    func withMounted<Result, E>(_ topic: Bytes, at mountpoint: String, _ body: (Bytes?) throws(E) -> Result) throws(E)
        -> Result
    {
        guard !mountpoint.isEmpty else { return try body(topic) }
        let inner = authorizedTopic(topic)
        let buffer = context.buffers.take()
        defer { context.buffers.giveBack(buffer) }
        buffer.append(Bytes(rebasing: topic.dropLast(inner.count)))
        withBytes(mountpoint) { buffer.append($0) }
        buffer.append(inner)
        return try body(buffer.count <= TopicSyntax.maximumLength ? buffer.bytes : nil)
    }

    /// Removes the `$delayed` prefix and rewrites the topic once: as it came, or else without the prefix. The bytes are
    /// valid only during `body`.
    /// - Parameter publisher: nil for the broker itself.
    @inline(never)
    func resolve<E>(
        _ topic: Bytes, publisher: Publisher?, isRewritable: Bool = true, _ body: (Resolution) throws(E) -> Void
    ) throws(E) {
        var topic = topic
        var dueAt: Int64?
        var copy: UnsafeMutableRawBufferPointer?
        defer { copy?.deallocate() }

        func applyRewrite() -> Bool {
            guard isRewritable, rewritesPublishes, copy == nil else { return true }
            switch rewrite(.publish, topic, publisher: publisher) {
            case .unchanged: return true
            case .refused: return false
            case .topic(let bytes):
                let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: max(1, bytes.count), alignment: 8)
                memory.copyBytes(from: bytes)
                copy = memory
                topic = Bytes(rebasing: Bytes(memory)[..<bytes.count])
                return true
            }
        }

        func removePrefix() -> Bool {
            switch context.settings.topics.delayedEnabled ? DelayedTopic(topic, now: context.wall) : .none {
            case .none: return true
            case .malformed: return false
            case .delayed(let inner, let time):
                guard dueAt == nil, TopicSyntax.isName(inner) else { return false }
                (topic, dueAt) = (inner, time)
                return true
            }
        }

        var isValid = applyRewrite() && removePrefix()
        if isValid, dueAt != nil { isValid = applyRewrite() && removePrefix() }
        try body(isValid ? .topic(topic, dueAt: dueAt) : .refused)
    }

    /// Resolves the topic of a will, a rule's message or an injected message.
    @inline(never)
    func prepare(_ message: Message, isRewritable: Bool) -> Preparation {
        let view = message.view
        var result = Preparation.publish(message, dueAt: nil)
        resolve(view.topic, publisher: view.publisher, isRewritable: isRewritable) { resolution in
            guard case .topic(let topic, let dueAt) = resolution else {
                reportRefused(view)
                result = .refused
                return
            }
            let claim = authorizedTopic(view.topic)
            let unmounted = view.publisher?.access?.unmounted(claim) ?? claim
            var publisher = view.publisher
            if let client = publisher, client.access != nil,
                dueAt != nil || view.traits.isRetained && topic.baseAddress != claim.baseAddress
            {
                publisher = Publisher(
                    client,
                    claim: .init(topic: Array(unmounted), qos: view.traits.qos, isRetained: view.traits.isRetained))
            }
            var changed = view
            changed.topic = topic
            if topic.baseAddress != view.topic.baseAddress {
                result = .publish(Message.make(copying: changed, publisher: publisher), dueAt: dueAt)
            }
        }
        return result
    }

    func reserve(for message: Message) throws(MessageRejection) -> Bool {
        var view = message.view
        defer { withExtendedLifetime(message) {} }
        guard applies(to: view.topic) else {
            try check(republished: view)
            return false
        }
        var isDelayed = false
        try resolve(message.view.topic, publisher: message.view.publisher) { resolution throws(MessageRejection) in
            guard case .topic(let topic, let dueAt) = resolution else { throw .invalidTopic }
            view.topic = topic
            try check(republished: view)
            isDelayed = dueAt != nil
        }
        guard !isDelayed || delayed.reserve(for: message) else { throw .delayedStoreFull }
        return isDelayed
    }

    private func check(republished message: MessageView) throws(MessageRejection) {
        try rules.republishCheck.check(message)
        if message.traits.isRetained, message.traits.qos > 0, let limit = retained.refusal(of: message) {
            throw .notRetainable(limit)
        }
    }

    func endReservation(of message: Message) { delayed.endReservation(of: message) }

    /// Counts a message that ``reserve(for:)`` has rejected for its topic, and raises its event.
    @inline(never)
    func report(_ rejection: MessageRejection, of message: Message) {
        var view = message.view
        defer { withExtendedLifetime(message) {} }
        if case .notRetainable = rejection { return }
        guard rejection == .delayedStoreFull else { return reportRefused(view) }
        resolve(view.topic, publisher: view.publisher) { resolution in
            if case .topic(let topic, _) = resolution { view.topic = topic }
            reportDelayedFull(view)
        }
    }

    /// Stores a message until it is due.
    /// - Returns: nil if the store of delayed messages is full, which is counted.
    @inline(never)
    func delay(_ message: MessageView, until dueAt: Int64) -> StorageEffect? {
        var publisher = message.publisher
        // It is late on purpose, so the client's next connection does not supersede it.
        if message.traits.isRetained, let client = publisher { publisher = Publisher(client, writer: nil) }
        let entry = DelayedMessage(
            message: Message.make(copying: message, publisher: publisher), dueAt: dueAt,
            requiredEpoch: recorder?.requiredEpoch ?? 0)
        guard delayed.add(entry) else {
            reportDelayedFull(message)
            return nil
        }
        let effect = recorder?.save(delayed: entry) ?? []
        if effect.contains(.refused) { _ = delayed.remove(message.id) } else { context.counters.delayed.add(1) }
        return effect
    }

    @inline(never)
    func reportRefused(_ message: MessageView) {
        context.counters.topicsRefused.add(1)
        if rules.events.wantsDropped { rules.events.messageDropped(message, reason: "topic_refused") }
    }

    private func reportDelayedFull(_ message: MessageView) {
        context.counters.delayedFull.add(1)
        if rules.events.wantsDropped { rules.events.messageDropped(message, reason: "delayed_full") }
    }

    private func rewrite(_ action: TopicRewriter.Action, _ topic: Bytes, publisher: Publisher?) -> TopicRewriter.Outcome
    {
        rewriter?.rewrite(action, topic, clientID: publisher?.clientID ?? "", username: publisher?.username)
            ?? .unchanged
    }
}
