import Access
import Buffers
import Glibc
package import MQTTCodec
import Topics

/// Publishes messages that do not come from an MQTT client. They take the same path as a client's, rules included.
package struct MessageInjector: Sendable {
    package struct Draft: Sendable {
        package var topic: String
        package var payload: [UInt8]
        package var qos: UInt8 = 0
        package var isRetained = false
        package var properties = Properties()
        package var bypassesRules = false
        /// Whether the caller, who may publish anywhere, has chosen its Response Topic.
        package var isReplyAuthorized = false

        package init(topic: String, payload: [UInt8]) {
            self.topic = topic
            self.payload = payload
        }
    }

    package enum Outcome: Sendable {
        case accepted(id: String, hadSubscribers: Bool)
        /// The message itself is at fault.
        case invalid(String)
        /// A declaration, a validation or a transformation has refused it.
        /// - fault: has member names of the payload.
        case rejected(String, fault: String)
        /// It may be sent again. Some subscribers may have it already.
        case failed(String)
        /// Nobody has it: the node is overloaded or stopping, or an earlier message has failed.
        case notSent

        var isFailure: Bool { if case .failed = self { true } else { false } }
    }

    private struct Prepared: Sendable {
        let draft: Draft
        let properties: [UInt8]
    }

    /// Bounds of the work in one tick.
    private static let batchMessages = 256
    private static let batchBytes = 1 << 20
    /// How long a call waits for its next message to be admitted.
    private static let congestionTimeout = Duration.seconds(5)

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    /// Why no client of this node could have sent the message; nil if one could.
    package func problem(with draft: Draft) -> String? {
        let settings = node.adoptedZone.withLock { $0 } ?? node.settings
        func isText(_ text: String) -> Bool { text.utf8.count <= 65_535 && withBytes(text, UTF8Text.isValid) }
        func isTopic(_ text: String) -> Bool { isText(text) && withBytes(text, TopicSyntax.isName) }
        guard isTopic(draft.topic) else { return "the topic is empty, too long, or has a wildcard or a null character" }
        guard withBytes(draft.topic, TopicSyntax.levels) <= settings.maxTopicLevels else {
            return "the topic has more than \(settings.maxTopicLevels) levels"
        }
        guard AuthorizationChain.isOpenWithoutRules(draft.topic.utf8) else {
            return "only the broker publishes to $SYS"
        }
        guard draft.qos <= settings.maxQoS else { return "the maximum QoS is \(settings.maxQoS)" }
        guard !draft.isRetained || settings.retainAvailable else { return "retained messages are disabled" }
        let properties = draft.properties
        let texts = properties.userProperties.flatMap { [$0.name, $0.value] } + [properties.contentType ?? ""]
        guard texts.allSatisfy(isText), properties.responseTopic.map(isTopic) ?? true,
            properties.correlationData?.count ?? 0 <= 65_535
        else { return "a property is too long or has a character that MQTT forbids" }
        guard properties.payloadFormatIndicator != 1 || String(validating: draft.payload, as: UTF8.self) != nil else {
            return "the payload is declared as UTF-8 but is not valid UTF-8"
        }
        let size = draft.topic.utf8.count + draft.payload.count + Self.encoded(properties).count
        return size <= settings.maxPacketSize ? nil : "the message exceeds mqtt.max_packet_size"
    }

    /// Publishes in order, and returns when what must be stored of QoS 1 and 2 messages is stored. Blocks; not for a
    /// shard's thread.
    /// - Returns: one outcome per draft.
    package func publish(_ drafts: [Draft], as clientID: String, stopsAtFailure: Bool = false) -> [Outcome] {
        let problems = drafts.map(problem)
        let valid = zip(drafts, problems).filter { $1 == nil }.map {
            Prepared(draft: $0.0, properties: Self.encoded($0.0.properties))
        }
        var outcomes = publish(
            valid, Publisher(clientID: clientID, username: nil, peerHost: "", peerName: ""), stopsAtFailure)[...]
        return problems.map { $0.map(Outcome.invalid) ?? outcomes.removeFirst() }
    }

    private func publish(_ messages: [Prepared], _ publisher: Publisher, _ stopsAtFailure: Bool) -> [Outcome] {
        var outcomes: [Outcome] = []
        var deadline = ContinuousClock.now + Self.congestionTimeout
        // Always the first shard, so that consecutive calls keep their order.
        while outcomes.count < messages.count, let shard = node.shards.first {
            var bytes = 0
            let batch = messages[outcomes.count...].prefix(Self.batchMessages).prefix { message in
                defer { bytes += message.draft.payload.count }
                return bytes < Self.batchBytes
            }
            let maxWait = Int64((deadline - ContinuousClock.now) / Duration.milliseconds(1))
            let call = ShardCall(on: shard) { shard, finish in
                Self.publish(batch, publisher, stopsAtFailure, maxWait: maxWait, on: shard, finish)
            }
            do throws(ShardTimeout) {
                let done = try call.waitForCommit()
                outcomes += done
                if stopsAtFailure, done.contains(where: \.isFailure) { break }
                if !done.isEmpty {
                    deadline = ContinuousClock.now + Self.congestionTimeout
                    continue
                }
            } catch {
                outcomes += batch.map { _ in .failed("the message was not confirmed in time") }
                break
            }
            guard ContinuousClock.now < deadline else { break }
            usleep(5000)
        }
        return outcomes + repeatElement(.notSent, count: messages.count - outcomes.count)
    }

    /// Publishes the leading messages that are admitted.
    /// - Parameter maxWait: milliseconds for which the first one may wait for its turn.
    private static func publish(
        _ batch: ArraySlice<Prepared>, _ publisher: Publisher, _ stopsAtFailure: Bool, maxWait: Int64, on shard: Shard,
        _ finish: @escaping @Sendable ([Outcome]) -> Void
    ) {
        guard let first = batch.first else { return finish([]) }
        let deadline = shard.context.now + maxWait
        shard.admission.request(until: deadline, { test(first.draft, publisher, on: shard).obstacle }) { isAdmitted in
            guard isAdmitted, !shard.context.isDraining, shard.storage?.acceptsClients ?? true else {
                return finish([])
            }
            shard.pipeline.publishEvents()
            var outcomes: [Outcome] = []
            var effects: StorageEffect = []
            var bytes = 0
            for message in batch {
                let (obstacle, producer) = test(message.draft, publisher, on: shard)
                guard obstacle == nil else { break }
                let outcome = publish(message, publisher, as: producer, &effects, on: shard)
                outcomes.append(outcome)
                bytes += message.draft.payload.count + PublishAdmission.rowOverhead
                if stopsAtFailure && outcome.isFailure || effects.contains(.queued) { break }
                guard bytes >= shard.admission.maxStepBytes else { continue }
                shard.admission.endStep()
                bytes = 0
            }
            let isAwaited = effects.contains(.queued) || batch.prefix(outcomes.count).contains { $0.draft.qos > 0 }
            let round = shard.context.forwardedRound.take()
            guard let commits = shard.commits, isAwaited else { return finish(outcomes) }
            commits.whenCommitted(effects) { [outcomes] isStored in
                shard.whenForwarded(round) { finish(isStored ? outcomes : outcomes.map { _ in notStored }) }
            }
        }
    }

    /// The admission test, for the topic that remains after `rewrite` rules and `$delayed`. Callers are not told apart, so
    /// the producer is the topic's transformations or rules.
    private static func test(_ draft: Draft, _ publisher: Publisher, on shard: Shard)
        -> (obstacle: PublishAdmission.Obstacle?, producer: PublishAdmission.Producer?)
    {
        var demand = PublishAdmission.Demand()
        var rerouting: PublishAdmission.Producer?
        withBytes(draft.topic) { given in
            shard.topics.resolve(given, publisher: publisher) { resolution in
                guard case .topic(let topic, let dueAt) = resolution else { return }
                let route = dueAt == nil ? shard.routes.route(for: topic).takeUnretainedValue() : nil
                demand = shard.admission.demand(of: route, topic: topic, qos: draft.qos, isRetained: draft.isRetained)
                if let checks = route?.checks, checks.changesRouting {
                    rerouting = .transformations(ObjectIdentifier(checks))
                }
            }
        }
        if draft.bypassesRules { demand.rules = nil }
        let producer = rerouting ?? PublishAdmission.Producer(demand.rules)
        return (shard.admission.obstacle(to: demand, of: producer), producer)
    }

    private static let notStored = Outcome.failed("the message cannot be stored")

    private static func publish(
        _ prepared: Prepared, _ publisher: Publisher, as producer: PublishAdmission.Producer?,
        _ effects: inout StorageEffect, on shard: Shard
    ) -> Outcome {
        let draft = prepared.draft
        let route = withBytes(draft.topic) { shard.routes.route(for: $0).takeUnretainedValue() }
        let congestion = shard.context.congestion
        if draft.qos > 0, congestion.mayRefuseMessages,
            shard.admission.refuses(
                on: route, qos: draft.qos, isRetained: draft.isRetained, hasPayload: !draft.payload.isEmpty)
        {
            shard.counters.storageRefused.add(1)
            return notStored
        }
        let message = makeMessage(
            draft, prepared.properties, publisher, id: shard.context.nextMessageID(), receivedAt: shard.context.wall,
            on: shard)
        shard.counters.injected.add(1)
        let isRefusable = draft.qos > 0 || draft.isRetained
        let handling: PublishPipeline.Handling = draft.bypassesRules ? .replayed : isRefusable ? .retriable : .new
        let outcome = shard.pipeline.publish(message, as: handling, chargedTo: producer)
        effects.formUnion(outcome.storage)
        if let rejection = outcome.rejection {
            return switch rejection {
            case .invalidTopic: .invalid("the special topic is invalid")
            case .delayedStoreFull: .failed("the delayed message store is full")
            case .notRetainable(let limit): .failed(limit.explanation)
            case .invalidPayload(_, let fault), .failedTransformation(_, let fault):
                .rejected(rejection.explanation, fault: fault)
            }
        }
        if outcome.storage.contains(.refused), isRefusable { return notStored }
        return .accepted(id: message.header.id.hex, hadSubscribers: outcome.hadSubscribers)
    }

    /// - Parameter id: nil for a new one.
    static func makeMessage(_ draft: Draft, by publisher: Publisher, id: MessageID?, receivedAt: Int64, on shard: Shard)
        -> Message
    {
        makeMessage(
            draft, encoded(draft.properties), publisher, id: id ?? shard.context.nextMessageID(),
            receivedAt: receivedAt,
            on: shard)
    }

    private static func makeMessage(
        _ draft: Draft, _ encodedProperties: [UInt8], _ publisher: Publisher, id: MessageID, receivedAt: Int64,
        on shard: Shard
    ) -> Message {
        var traits = MessageTraits(receivedAt: receivedAt, publisherID: 0, qos: draft.qos, isRetained: draft.isRetained)
        traits.bypassesHooks = draft.bypassesRules
        traits.isReplyAuthorized = draft.isReplyAuthorized
        let lifetime = draft.properties.messageExpiryInterval.map { Int64($0) * 1000 }
        if let lifetime = lifetime
            ?? (shard.context.settings.messageExpiryInterval == .max
                ? nil : shard.context.settings.messageExpiryInterval)
        {
            traits.expiresAt = receivedAt + lifetime
        }
        return withBytes(draft.topic) { topic in
            encodedProperties.withUnsafeBytes { properties in
                draft.payload.withUnsafeBytes { payload in
                    Message.make(
                        copying: MessageView(
                            topic: topic, properties: properties, payload: payload, traits: traits,
                            id: id, publisher: publisher))
                }
            }
        }
    }

    private static func encoded(_ properties: Properties) -> [UInt8] {
        guard properties != Properties() else { return [] }
        let buffer = OutputBuffer()
        properties.appendForwarded(to: buffer)
        return Array(buffer.bytes)
    }
}
