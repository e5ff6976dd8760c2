import Buffers
import MQTTCodec
import RuleEngine
import Topics

/// Stores Sparkplug births, and finds the definitions that other messages need. Confined to its shard.
///
/// Deaths are ignored: a will may arrive after the next session's birth, and each NBIRTH replaces the session anyway.
final class BirthTracker {
    struct Outcome {
        /// The column `sparkplug_metrics`; valid until the next call.
        var definitions = Value.undefined
        /// To be reported. The message is published regardless.
        var fault: PayloadFault?
        /// Never a refusal.
        var storage: StorageEffect = []
    }

    private static let notStored = PayloadFault(
        "the birth cannot be stored, so its aliases are unknown; raise retainer.max_retained_messages and "
            + "retainer.max_retained_bytes, free disk space or shorten the topic, then ask the edge node for a rebirth")

    private let store: RetainedStore
    private let retained: RetainedPublisher
    private let cache: BirthCache
    private let key = OutputBuffer()
    private lazy var arena = Arena()

    init(store: RetainedStore, retained: RetainedPublisher) {
        self.store = store
        self.retained = retained
        cache = BirthCache(store: store)
    }

    /// - Parameter source: see ``BirthRecord/appendTopic(for:source:to:)``.
    func follow(_ message: MessageView, source: Bytes) -> Outcome {
        guard let topic = readKey(of: message, source: source) else { return Outcome() }
        guard topic.isBirth else { return resolve(message) }
        var outcome = replace(topic, by: message)
        outcome.storage.subtract([.refused, .noRoom])
        return outcome
    }

    /// For a published message that may still be rejected. It changes no birth.
    /// - Returns: see ``Outcome/definitions``.
    func definitions(of message: MessageView) -> Value {
        guard readKey(of: message, source: Bytes(start: nil, count: 0))?.isBirth == false else { return .undefined }
        return resolve(message).definitions
    }

    private func resolve(_ message: MessageView) -> Outcome {
        arena.reset()
        let birth = cache.birth(at: key.bytes, scratch: arena)
        // The declaration's check reports a malformed payload.
        guard let resolution = try? SparkplugResolution(of: message.payload, birth: birth, in: arena) else {
            return Outcome()
        }
        return Outcome(definitions: resolution.definitions, fault: resolution.fault)
    }

    /// For a message that is rejected or has no declaration. If it is a birth, the previous one is outdated all the same.
    func skip(_ message: MessageView, source: Bytes) {
        guard let topic = readKey(of: message, source: source), topic.isBirth, isKeyValid else { return }
        _ = deleteDevices(of: topic, qos: 0).union(deleteRecord(qos: 0))
    }

    /// - Returns: the number of births.
    func deleteAll(ofSource source: Bytes) -> Int {
        key.removeAll()
        BirthRecord.appendPrefix(source: source, to: key)
        return deleteRecords(matching: "#", qos: 0).count
    }

    private func readKey(of message: MessageView, source: Bytes) -> SparkplugTopic? {
        // An empty payload only deletes a retained message.
        guard !message.payload.isEmpty, let topic = SparkplugTopic(message.topic) else { return nil }
        key.removeAll()
        BirthRecord.appendTopic(for: topic, source: source, to: key)
        return topic
    }

    /// Other nodes take only valid topics.
    private var isKeyValid: Bool {
        key.count <= TopicSyntax.maximumLength && (try? PublishView.validate(topic: key.bytes)) != nil
    }

    private func replace(_ topic: SparkplugTopic, by message: MessageView) -> Outcome {
        guard isKeyValid else { return Outcome(fault: Self.notStored) }
        let qos = message.traits.qos
        var outcome = Outcome(storage: deleteDevices(of: topic, qos: qos))
        let definitions = OutputBuffer()
        defer { withExtendedLifetime(definitions) {} }
        arena.reset()
        do throws(EvaluationError) {
            try SparkplugBirth.appendDefinitions(of: message.payload, to: definitions, scratch: arena)
        } catch {
            // The declaration's check has reported a malformed payload.
            if case let fault = PayloadFault(error), fault.offset == nil { outcome.fault = fault }
            outcome.storage.formUnion(deleteRecord(qos: qos))
            return outcome
        }
        let record = Message.make(
            copying: MessageView(
                topic: key.bytes, properties: Bytes(start: nil, count: 0), payload: definitions.bytes,
                traits: MessageTraits(
                    receivedAt: message.traits.receivedAt, publisherID: 0, qos: qos, isRetained: true),
                id: message.id, publisher: nil))
        outcome.storage.formUnion(retained.insert(record))
        guard store.message(on: key.bytes)?.header.id != message.id else { return outcome }
        outcome.fault = Self.notStored
        outcome.storage.formUnion(deleteRecord(qos: qos))
        return outcome
    }

    private func deleteRecord(qos: UInt8) -> StorageEffect {
        store.hasMessage(on: key.bytes) ? retained.delete(key.bytes, qos: qos) : []
    }

    /// An NBIRTH begins a session, in which each device is born again, perhaps with other aliases.
    private func deleteDevices(of topic: SparkplugTopic, qos: UInt8) -> StorageEffect {
        topic.isOfDevice ? [] : deleteRecords(matching: "/+", qos: qos).effect
    }

    /// - Parameter suffix: of the filter, which begins with ``key``.
    private func deleteRecords(matching suffix: String, qos: UInt8) -> (count: Int, effect: StorageEffect) {
        var count = 0
        var effect: StorageEffect = []
        (Array(key.bytes) + suffix.utf8).withUnsafeBytes { filter in
            store.match(filter, now: 0) { record in
                withExtendedLifetime(record) { effect.formUnion(retained.delete(record.view.topic, qos: qos)) }
                count += 1
            }
        }
        return (count, effect)
    }
}
