package import Buffers
import Topics

/// Applies transformations to one message after another, and gives their expressions the message as it is so far. It does
/// not allocate unless a transformation fails. Confined to one thread. [ADR-0072]
package final class TransformationRun: EventColumns {
    /// What a transformation can change. The bytes lie in the original message or in the context's arena.
    package struct Fields {
        package var topic: Bytes
        /// Between two transformations, it may be a decoded value.
        package var payload: Value
        package var qos: UInt8
        package var isRetained: Bool
        /// Whether the payload has left the format that it was published in.
        package fileprivate(set) var isConverted = false
        /// An object of the user properties that have been set.
        package fileprivate(set) var userProperties = Value.emptyObject

        package init(topic: Bytes, payload: Bytes, qos: UInt8, isRetained: Bool) {
            self.topic = topic
            self.payload = .string(payload)
            self.qos = qos
            self.isRetained = isRetained
        }
    }

    /// What a result must stay within.
    package struct Limits {
        /// Of the publisher.
        package var mountpoint = ""
        package var allowsRetained = true
        package var maxTopicLevels = Int.max
        package var maxPayloadBytes = EvaluationLimits.outputBytes

        package init() {}
    }

    private static let retain = Column("retain")
    private static let userProperty = Column("user_property")
    private static let missingSchema = PayloadFault("the schema or its message type no longer exists")

    package let present: [Column] = []
    package var limits = Limits()
    package private(set) var fields: Fields

    private let context: EvaluationContext
    private var original: (any EventColumns)?
    /// The format in which the published payload has been decoded.
    private var sourceFormat: MessageTransformation.Format?
    /// An empty retained message deletes its topic's retained message, and must go on doing that. [MQTT-3.3.1-6]
    package private(set) var isDeletion = false
    /// Whether expressions see the client's names and attributes with their slashes replaced.
    private var masksSlashes = false

    package init(in context: EvaluationContext) {
        self.context = context
        let none = Bytes(start: nil, count: 0)
        fields = Fields(topic: none, payload: none, qos: 0, isRetained: false)
    }

    /// Resets the context's arena.
    /// - Parameter event: the message's `message.publish`, for the variables that no transformation changes.
    package func begin(_ fields: Fields, of event: any EventColumns) {
        context.arena.reset()
        context.arena.admit(inputBytes: Int(fields.payload.count))
        self.fields = fields
        sourceFormat = nil
        original = event
        isDeletion = fields.isRetained && fields.payload.count == 0
    }

    /// - Parameter isLast: whether it must leave the payload encoded.
    /// - Returns: nil if it has succeeded. After a failure, none of its changes remain.
    package func apply(_ transformation: MessageTransformation, isLast: Bool) -> PayloadFault? {
        let before = fields
        defer { context.frame.end() }
        do throws(PayloadFault) {
            try run(transformation, isLast: isLast)
            return nil
        } catch {
            fields = before
            return error
        }
    }

    /// Encodes a payload that has stayed decoded because the last transformation has failed, in its original format.
    /// - Returns: false if that fails. The message must not go on then, since earlier transformations have changed it.
    package func completePayload() -> Bool {
        fields.payload.isText || (try? encode(as: sourceFormat ?? .json, isLast: true)) != nil
    }

    private func run(_ transformation: MessageTransformation, isLast: Bool) throws(PayloadFault) {
        let (topic, payload) = (fields.topic, fields.payload)
        let decoder = isDeletion ? .none : format(transformation.decoder, of: transformation, otherwise: .json)
        try decode(as: decoder, allowsDecoded: transformation.decoder.isSame(as: .auto))
        if sourceFormat == nil, !decoder.isSame(as: .none) { sourceFormat = decoder }
        for index in transformation.steps.indices {
            do throws(EvaluationError) {
                if index == 0 { try context.frame.begin(self, slotCount: 0) }
                let step = transformation.steps[index]
                if let value = try isDeletion ? valueInDeletion(of: step) : step.evaluate(context.frame) {
                    try set(step, to: value)
                }
            } catch {
                throw PayloadFault("cannot set \(transformation.operations[index].key): \(error.explanation)")
            }
        }
        if compareBytes(topic, fields.topic) != 0 { try checkTopic(changedFrom: topic) }
        guard !isDeletion else { return }
        let encoder = format(
            transformation.encoder, of: transformation, otherwise: decoder.isSame(as: .none) ? .json : decoder)
        if transformation.setsPayload || !payload.isText || !decoder.isSame(as: encoder) {
            try encode(as: encoder, isLast: isLast)
        } else {
            fields.payload = payload
        }
    }

    // MARK: Payloads

    /// Resolves `auto` for the topic as it is at present.
    private func format(
        _ format: MessageTransformation.Format, of transformation: MessageTransformation,
        otherwise: MessageTransformation.Format
    ) -> MessageTransformation.Format {
        guard case .auto = format else { return format }
        guard let declaration = transformation.catalog.declaration(for: fields.topic) else { return otherwise }
        return declaration.codec.map { .binary($0) } ?? .json
    }

    private func decode(as format: MessageTransformation.Format, allowsDecoded: Bool) throws(PayloadFault) {
        guard fields.payload.isText else {
            if allowsDecoded || format.isSame(as: .none) { return }
            throw PayloadFault("an earlier transformation has not encoded the payload")
        }
        do throws(EvaluationError) {
            switch format {
            case .none, .auto: break
            case .unavailable: throw .decodePayload(Self.missingSchema)
            case .json: fields.payload = try JSON.decode(fields.payload.bytes, in: context.arena)
            case .binary(let codec): fields.payload = try codec.decode(fields.payload.bytes, in: context.arena)
            }
        } catch { throw PayloadFault(error) }
    }

    private func encode(as format: MessageTransformation.Format, isLast: Bool) throws(PayloadFault) {
        let (arena, value) = (context.arena, fields.payload)
        do throws(EvaluationError) {
            switch format {
            case .none, .auto:
                // Differs from EMQX, which fails for a number too.
                if isLast, value.kind != .object, value.kind != .array {
                    fields.payload = try value.text(in: arena, style: .exact)
                }
            case .unavailable: throw .encodePayload(Self.missingSchema)
            case .json:
                arena.scratch.removeAll()
                try JSON.append(value, to: arena.scratch, undefinedAs: .null, keepsBytes: true, limit: arena.limit)
                fields.payload = try arena.string(copying: arena.scratch.bytes)
            case .binary(let codec): fields.payload = try codec.encoded(value, in: arena)
            }
        } catch { throw PayloadFault(error) }
        fields.isConverted = sourceFormat?.isSame(as: format) == false
        guard fields.payload.isText || !isLast else {
            throw PayloadFault("the payload is not encoded; set payload_encoder")
        }
        guard !fields.payload.isText || fields.payload.count <= limits.maxPayloadBytes else {
            throw PayloadFault("the payload exceeds \(limits.maxPayloadBytes) bytes; raise mqtt.max_packet_size")
        }
    }

    // MARK: Operations

    /// A deletion has no payload to change or to read. Its publisher must not choose a user property that is set for others.
    private func valueInDeletion(of step: MessageTransformation.Step) throws(EvaluationError) -> Value? {
        guard step.field != .payload else { return nil }
        guard step.readsPayload else { return try step.evaluate(context.frame) }
        guard step.field != .topic else { throw Self.invalid("an empty retained message has no payload to read") }
        return step.field == .userProperty ? .emptyString : nil
    }

    private func set(_ step: MessageTransformation.Step, to value: Value) throws(EvaluationError) {
        switch step.field {
        case .payload:
            try context.frame.take(value)
            fields.payload = try setting(step.keys.elements[...], of: fields.payload, to: value)
        case .topic:
            let topic = try text(of: value)
            guard try !namesAddLevels(to: topic, in: step) else {
                throw Self.invalid("a slash in the client's user name, id or attribute would add a level")
            }
            fields.topic = topic
        case .userProperty:
            let text = Value.string(try text(of: value))
            fields.userProperties = try setting(step.keys.elements[...], of: fields.userProperties, to: text)
        case .retain:
            guard let flag = value.truthValue else { throw Self.invalid("the value is neither true nor false") }
            guard !flag || limits.allowsRetained else { throw Self.invalid("mqtt.retain_available is false") }
            fields.isRetained = flag
        case .qos:
            let level = value.isText ? NumberText.integer(value.bytes) : value.kind == .integer ? value.integer : nil
            guard let level, 0...2 ~= level else { throw Self.invalid("the value is not 0, 1 or 2") }
            fields.qos = UInt8(level)
        }
    }

    /// Adds the objects that are missing on the way.
    private func setting(_ keys: Slice<UnsafeBufferPointer<Value>>, of parent: Value, to value: Value)
        throws(EvaluationError) -> Value
    {
        guard let key = keys.first?.bytes else { return value }
        guard parent.kind == .object || parent.isMissing else {
            throw Self.invalid("its parent is of the type \(parent.kind), not an object")
        }
        let child = try setting(keys.dropFirst(), of: parent.member(key), to: value)
        let changed = try parent.setting(key, to: child, in: context.arena)
        return try changed.withDefaults(of: parent, in: context.arena)
    }

    /// The value as a string of MQTT. [MQTT-1.5.4-1] [MQTT-1.5.4-2]
    private func text(of value: Value) throws(EvaluationError) -> Bytes {
        guard value.kind != .object, value.kind != .array else {
            throw Self.invalid("the value is of the type \(value.kind), not text")
        }
        let text = value.isMissing ? Value.emptyString.bytes : try value.text(in: context.arena).bytes
        guard text.count <= TopicSyntax.maximumLength, !text.contains(0), ByteEncodings.isUTF8(text) else {
            throw Self.invalid("the value is too long, is not UTF-8, or has a null character")
        }
        return text
    }

    private func checkTopic(changedFrom earlier: Bytes) throws(PayloadFault) {
        let topic = fields.topic
        guard TopicSyntax.isName(topic) else { throw PayloadFault("the new topic is empty or has a wildcard") }
        guard TopicSyntax.levels(topic) <= limits.maxTopicLevels else {
            throw PayloadFault("the new topic has more than \(limits.maxTopicLevels) levels")
        }
        guard topic.count > limits.mountpoint.utf8.count, topic.starts(with: limits.mountpoint.utf8) else {
            throw PayloadFault("the new topic is outside the client's mountpoint")
        }
        // The broker's own topics, and the prefixes that it has resolved already, all begin with `$`.
        guard topic[0] == UInt8(ascii: "$") else { return }
        let level = topic.prefix { $0 != UInt8(ascii: "/") }
        guard level.elementsEqual(earlier.prefix { $0 != UInt8(ascii: "/") }), !level.elementsEqual("$SYS".utf8),
            !level.elementsEqual("$sluice".utf8)
        else { throw PayloadFault("the new topic begins with $") }
    }

    /// Whether a slash of the client's names has reached the topic, where `ann/lab` would lead into the topics of `ann`.
    /// An expression may split, encode or hash a name, so it is evaluated again without the slashes.
    private func namesAddLevels(to topic: Bytes, in step: MessageTransformation.Step) throws(EvaluationError) -> Bool {
        for column in step.names {
            guard Self.hasSlash(try value(of: column, in: context)) else { continue }
            masksSlashes = true
            defer { masksSlashes = false }
            guard let plain = try? text(of: step.evaluate(context.frame)) else { return true }
            return TopicSyntax.levels(topic) > TopicSyntax.levels(plain)
        }
        return false
    }

    private static func hasSlash(_ value: Value) -> Bool {
        value.isText ? value.bytes.contains(UInt8(ascii: "/")) : value.members.contains { hasSlash($0.value) }
    }

    private func withoutSlashes(_ value: Value) throws(EvaluationError) -> Value {
        guard Self.hasSlash(value) else { return value }
        guard value.isText else {
            var object = value
            for member in value.members {
                object = try object.setting(member.key, to: try withoutSlashes(member.value), in: context.arena)
            }
            return object
        }
        let copy = try context.arena.bytes(count: value.bytes.count)
        for (index, byte) in value.bytes.enumerated() {
            copy[index] = byte == UInt8(ascii: "/") ? UInt8(ascii: "x") : byte
        }
        return .string(Bytes(copy))
    }

    private static func invalid(_ reason: String) -> EvaluationError { .badArgument(function: "", reason: reason) }

    // MARK: Variables

    package func value(of column: Column, in context: EvaluationContext) throws(EvaluationError) -> Value {
        switch column {
        case .payload: return fields.payload
        case .topic: return .string(fields.topic)
        case .qos: return .integer(Int(fields.qos))
        case .clientid where masksSlashes, .username where masksSlashes, .clientAttrs where masksSlashes:
            let name = try withoutSlashes(try original?.value(of: column, in: context) ?? .undefined)
            return name.isUndefined ? .emptyString : name
        case .clientid, .username, .peername, .peerhost:
            let value = try original?.value(of: column, in: context) ?? .undefined
            return value.isUndefined ? .emptyString : value
        case Self.retain: return .boolean(fields.isRetained)
        case Self.userProperty: return try userProperties(fields)
        default: return try original?.value(of: column, in: context) ?? .undefined
        }
    }

    /// An object of the message's own user properties, and those that have been set.
    package func userProperties(_ fields: Fields) throws(EvaluationError) -> Value {
        var all =
            try original?.value(of: .pubProps, in: context).member(Value.string("User-Property").bytes) ?? .undefined
        if all.isUndefined { all = .emptyObject }
        for member in fields.userProperties.members {
            all = try all.setting(member.key, to: member.value, in: context.arena)
        }
        return all
    }
}
