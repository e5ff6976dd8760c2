import Access
import Buffers
import Dispatcher
import Logging
import MQTTCodec
import RuleEngine

/// Applies a topic's transformations to a message. Confined to its shard. [ADR-0072]
///
/// ``draft(of:_:isFromClient:in:)`` has no effects, because its result decides whether the publisher has to wait and send
/// the message through the stage again. ``commit(_:of:on:)`` counts and reports the latest draft.
final class TransformationStage {
    struct Draft {
        /// The original if it is refused.
        var message: MessageView
        var refusal: CheckFailure?
        /// Whether it has another topic than the original.
        var isMoved = false
        /// Owns the message's publisher, if that is not the original's.
        fileprivate var publisher: Publisher?
    }

    private let context: ShardContext
    private let rules: RuleStage
    private let drops: DropReporter
    private let recorder: CheckRecorder
    private let event = MessageEvent()
    private let run: TransformationRun
    /// Each transformation that has run for the latest draft, with its failure.
    private var outcomes: [(member: TopicChecks.Member, failure: CheckFailure?)] = []
    private lazy var traceSteps = OutputBuffer(capacity: 256)
    private lazy var changes = OutputBuffer(capacity: 256)

    init(rules: RuleStage, drops: DropReporter, recorder: CheckRecorder, context: ShardContext) {
        self.context = context
        self.rules = rules
        self.drops = drops
        self.recorder = recorder
        run = TransformationRun(in: rules.context)
    }

    /// - Parameter buffer: takes the bytes of the result, since rules reuse the arena.
    func draft(of message: MessageView, _ checks: TopicChecks, isFromClient: Bool, in buffer: OutputBuffer) -> Draft {
        context.assertConfined()
        begin(message)
        for index in checks.transformations.indices {
            let (member, transformation) = checks.transformations[index]
            let isLast = index == checks.transformations.count - 1
            let before = run.fields
            guard let fault = run.apply(transformation, isLast: isLast) else {
                outcomes.append((member, nil))
                if rules.tracer.hasArchives { traceChanges(from: before, by: member.check, transformation) }
                continue
            }
            var failure = CheckFailure(check: member.check, fault: fault, isFromClient: isFromClient)
            if failure.action == .pass, isLast, !run.completePayload() { failure.action = .reject }
            outcomes.append((member, failure))
            if rules.tracer.hasArchives { recorder.appendStep(for: failure, to: traceSteps) }
            if failure.action != .pass { return Draft(message: message, refusal: failure) }
        }
        return result(for: message, in: buffer)
    }

    /// - Parameter route: of the draft's topic.
    func commit(_ draft: Draft, of original: MessageView, on route: Route) {
        var hasFailure = false
        for (member, failure) in outcomes {
            member.counters.checked.add(1)
            guard let failure else { continue }
            hasFailure = true
            report(failure, of: original, to: member.counters)
        }
        outcomes.removeAll(keepingCapacity: true)
        if hasFailure {
            context.counters.transformationFailed.add(1)
        } else {
            context.counters.transformationSucceeded.add(1)
        }
        if let set = route.rules, set.archives, !traceSteps.isEmpty {
            recorder.record(traceSteps.bytes, as: "transformation", of: original.id, in: set, at: context.wall)
        }
        if draft.refusal != nil { drops.dropped(original, reason: .transformationFailed) }
    }

    private func begin(_ message: MessageView) {
        outcomes.removeAll(keepingCapacity: true)
        traceSteps.removeAll()
        event.message = message
        run.limits.mountpoint = message.publisher?.access?.mountpoint ?? ""
        run.limits.allowsRetained = context.settings.retainAvailable
        run.limits.maxTopicLevels = context.settings.maxTopicLevels
        run.limits.maxPayloadBytes = max(context.settings.maxPacketSize, EvaluationLimits.outputBytes)
        let fields = TransformationRun.Fields(
            topic: message.topic, payload: message.payload, qos: message.traits.qos,
            isRetained: message.traits.isRetained)
        run.begin(fields, of: event)
    }

    // MARK: The result

    private func result(for original: MessageView, in buffer: OutputBuffer) -> Draft {
        let fields = run.fields
        let payload = fields.payload.bytes
        let isSamePayload =
            payload.baseAddress == original.payload.baseAddress && payload.count == original.payload.count
        buffer.append(fields.topic)
        appendProperties(of: original, fields, payload: isSamePayload ? nil : payload, to: buffer)
        let payloadStart = buffer.count
        if !isSamePayload { buffer.append(payload) }

        var draft = Draft(message: original, isMoved: compareBytes(fields.topic, original.topic) != 0)
        draft.message.topic = Bytes(rebasing: buffer.bytes[..<fields.topic.count])
        draft.message.properties = Bytes(rebasing: buffer.bytes[fields.topic.count..<payloadStart])
        if !isSamePayload { draft.message.payload = Bytes(rebasing: buffer.bytes[payloadStart...]) }
        draft.message.traits.qos = fields.qos
        draft.message.traits.isRetained = fields.isRetained
        if original.traits.qos == 0, fields.qos > 0 { draft.message.traits.isUnacknowledged = true }
        // A retained message is reviewed by the request that its client had the right for.
        let isSameRequest = !draft.isMoved && original.traits.isRetained && original.traits.qos == fields.qos
        if fields.isRetained, !isSameRequest, let client = original.publisher, let access = client.access {
            let topic = client.claim?.topic ?? Array(access.unmounted(original.topic))
            draft.publisher = Publisher(
                client, claim: .init(topic: topic, qos: original.traits.qos, isRetained: original.traits.isRetained))
            draft.message.publisher = draft.publisher
        }
        return draft
    }

    /// The user properties that are not set keep their order and their repeats. [MQTT-3.3.2-18]
    /// - Parameter payload: nil if it is unchanged.
    private func appendProperties(
        of original: MessageView, _ fields: TransformationRun.Fields, payload: Bytes?, to buffer: OutputBuffer
    ) {
        let set = fields.userProperties
        PublishView.forEach(original.properties) { identifier, bytes in
            switch PropertyIdentifier(rawValue: identifier) {
            case .userProperty:
                let name = Bytes(rebasing: bytes[3..<3 + Int(bytes[1]) << 8 + Int(bytes[2])])
                guard set.member(name).isUndefined else { return }
            // A subscriber may refuse a payload that is declared as UTF-8 and is not. [MQTT-3.3.2.3.2]
            case .payloadFormatIndicator: guard payload.map(PayloadEncoding.isUTF8) ?? true else { return }
            case .contentType: guard !fields.isConverted else { return }
            default: break
            }
            buffer.append(bytes)
        }
        for property in set.members {
            buffer.append(PropertyIdentifier.userProperty.rawValue)
            buffer.append(bigEndian: UInt16(property.key.count))
            buffer.append(property.key)
            buffer.append(bigEndian: UInt16(property.value.count))
            buffer.append(property.value.bytes)
        }
    }

    // MARK: Reports

    /// The payload's members and the user properties are only named: an archive may redact their values.
    private func traceChanges(
        from before: TransformationRun.Fields, by check: InstalledCheck, _ transformation: MessageTransformation
    ) {
        let after = run.fields
        changes.removeAll()
        func begin(_ text: StaticString) {
            if !changes.isEmpty { changes.append(", " as StaticString) }
            changes.append(text)
        }
        if compareBytes(before.topic, after.topic) != 0 {
            begin("topic ")
            changes.append(before.topic)
            changes.append(" → " as StaticString)
            changes.append(after.topic)
        }
        if before.qos != after.qos {
            begin("qos ")
            changes.append(decimal: Int(before.qos))
            changes.append(" → " as StaticString)
            changes.append(decimal: Int(after.qos))
        }
        if before.isRetained != after.isRetained {
            begin(after.isRetained ? "retain false → true" : "retain true → false")
        }
        if !run.isDeletion, !transformation.contentKeys.isEmpty {
            begin("")
            changes.append(transformation.contentKeys)
        }
        if !changes.isEmpty {
            TraceRecord.appendStep(rule: check.id, .transformed, detail: changes.bytes, to: traceSteps)
        }
    }

    @inline(never)
    private func report(_ failure: CheckFailure, of message: MessageView, to counters: CheckCounters) {
        let invalid = InvalidMessage(message, failure.fault, at: context.wall)
        counters.count(invalid, isRejected: failure.action != .pass)
        if let level = failure.check.transformation.flatMap({ Logger.Level(rawValue: $0.logLevel.rawValue) }) {
            context.lines.log(level, "A message cannot be transformed.", metadata: failure.metadata(about: invalid))
        }
        rules.events.checkFailed(message, failure)
    }
}
