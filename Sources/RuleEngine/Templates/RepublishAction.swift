package import Buffers
import Topics

/// The arguments of a republish action as a rule file writes them. [EMQX rule-sql: republish]
package struct RepublishArguments: Sendable {
    /// A literal, or text with placeholders.
    package enum Argument: Sendable {
        case integer(Int)
        case boolean(Bool)
        case template(String)
    }

    package var topic: String
    package var payload = "${payload}"
    /// Nil for the QoS of the cause; see ``RepublishEvent/qos``.
    package var qos: Argument?
    package var retain = Argument.template("${retain}")
    package var directDispatch = Argument.boolean(false)
    package var userProperties = "${user_properties}"
    /// By their MQTT names; those that a republished message cannot have are left out.
    package var mqttProperties: [(name: String, value: String)] = []
    /// The sender of the new message; nil for the rule's id.
    package var from: String?
    package var version = RuleVersion.unversioned
    package var missing = MissingPolicy.compat
    /// See ``TemplateContext/jsonTextOutputs``.
    package var jsonTextOutputs: Set<String> = []

    package init(topic: String) { self.topic = topic }
}

/// What an action needs of the event besides the row.
package struct RepublishEvent {
    /// The column `flags`.
    package var flags = Value.undefined
    /// The column `pub_props`.
    package var publishProperties = Value.undefined
    /// The rule that published the message, when a rule did.
    package var republishedBy: String?
    /// The QoS of the published message that caused the row, and 1 for any other cause.
    package var qos: UInt8 = 1
    /// Whether it is one of `$events/…`, whose column `qos` describes a subscription or another message.
    package var isNotice = false

    package init() {}

    /// - Parameter isComputed: whether the rule's state has computed the row, so that no single message is its cause.
    package init(_ event: any EventColumns, isComputed: Bool, in context: EvaluationContext) throws(EvaluationError) {
        flags = try event.value(of: .flags, in: context)
        publishProperties = try event.value(of: .pubProps, in: context)
        guard !isComputed else { return }
        let name = try event.value(of: .event, in: context)
        // The event of a source's message is named `$bridges/…`.
        isNotice =
            name.isText && name.bytes.first != UInt8(ascii: "$")
            && compareBytes(name.bytes, Value.string("message.publish").bytes) != 0
        if !isNotice { qos = RepublishAction.level(of: try event.value(of: .qos, in: context)) ?? 1 }
    }
}

/// A message to publish. Its bytes lie in the context's arena and in the row: valid until the arena's next reset.
package struct RepublishedMessage {
    package var topic: Bytes
    package var payload: Bytes
    /// 0, 1 or 2.
    package var qos: UInt8
    package var retain: Bool
    /// Inherited from the event.
    package var isDuplicate: Bool
    /// Goes to subscribers alone: past rules and the retained messages.
    package var directDispatch: Bool
    package var from: Bytes
    /// In order; a name may occur more than once.
    package var userProperties: UnsafeBufferPointer<(name: Bytes, value: Bytes)>
    package var payloadFormatIndicator: UInt8?
    /// Seconds.
    package var messageExpiryInterval: UInt32?
    package var contentType: Bytes?
    package var responseTopic: Bytes?
    package var correlationData: Bytes?
}

/// The republish action of one rule, compiled once.
package struct RepublishAction: Sendable {
    private enum Scalar: Sendable {
        case integer(Int)
        case boolean(Bool)
        case template(Template)
    }

    private enum UserProperties: Sendable {
        /// Those of the event, selected or not.
        case ofEvent
        case template(Template)
    }

    private let ruleID: String
    private let topic: Template
    private let payload: RepublishPayload
    private let qos: Scalar
    private let inheritsQoS: Bool
    private let retain: Scalar
    private let directDispatch: Scalar
    private let userProperties: UserProperties
    private let properties: [(property: Property, value: Template)]
    private let from: Template?
    private let jsonTextOutputs: Set<String>?
    private let textStyle: TextStyle
    /// Those of all arguments; the spans are those in their own text.
    package let placeholders: [Template.Placeholder]
    /// Those of the arguments that have a default.
    package let optionalPlaceholders: [Template.Placeholder]

    /// The properties that the action can set.
    private enum Property: String {
        case payloadFormatIndicator = "Payload-Format-Indicator"
        case messageExpiryInterval = "Message-Expiry-Interval"
        case contentType = "Content-Type"
        case responseTopic = "Response-Topic"
        case correlationData = "Correlation-Data"
    }

    /// - Parameter payloads: the formats in which it encodes.
    package init(_ arguments: RepublishArguments, ruleID: String, payloads: PayloadCatalog = .empty) {
        var all: [Template.Placeholder] = []
        func compile(_ text: String, _ mode: Template.Mode = .string) -> Template {
            let template = Template.compile(
                text, mode: mode, version: arguments.version, missing: arguments.missing)
            all += template.placeholders
            return template
        }
        // What has a default of its own may lack its column, whatever the policy.
        var optional: [Template.Placeholder] = []
        func compileOptional(_ text: String) -> Template {
            let template = Template.compile(text, version: arguments.version)
            optional += template.placeholders
            return template
        }
        func scalar(_ argument: RepublishArguments.Argument) -> Scalar {
            switch argument {
            case .integer(let value): .integer(value)
            case .boolean(let value): .boolean(value)
            case .template(let text): .template(compileOptional(text))
            }
        }
        self.ruleID = ruleID
        topic = compile(arguments.topic, .name)
        let body = compile(arguments.payload, .payload)
        payload = RepublishPayload(body, payloads.inVersion(arguments.version))
        jsonTextOutputs = body.isJSON ? arguments.jsonTextOutputs : nil
        textStyle = arguments.version < .v2 ? .unicode : .exact
        qos = scalar(arguments.qos ?? .template("${qos}"))
        inheritsQoS = arguments.qos == nil
        retain = scalar(arguments.retain)
        directDispatch = scalar(arguments.directDispatch)
        let copied = ["${pub_props.'User-Property'}", "${.pub_props.'User-Property'}"]
        userProperties =
            copied.contains(arguments.userProperties)
            ? .ofEvent : .template(compileOptional(arguments.userProperties))
        properties = arguments.mqttProperties.compactMap { name, value in
            Property(rawValue: name).map { ($0, Template.compile(value, version: arguments.version)) }
        }
        for (_, value) in properties { all += value.placeholders }
        from = arguments.from.map { compile($0) }
        placeholders = all
        optionalPlaceholders = optional
    }
}

extension RepublishAction {
    /// The message for a row.
    ///
    /// - Returns: nil when this same rule published the event's message: republishing it again would never end. That is
    ///   to be logged, and counts as a success.
    /// - Throws: ``EvaluationError/badArgument(function:reason:)`` when the topic, QoS or a flag is none.
    package func message(
        row: Value, event: RepublishEvent, context: TemplateContext
    ) throws(EvaluationError) -> RepublishedMessage? {
        if let other = event.republishedBy, other == ruleID { return nil }
        let topic = try self.topic.bytes(row: row, context: context)
        guard TopicSyntax.isName(topic) else {
            let cause =
                if topic.isEmpty {
                    "it is empty"
                } else if topic.count > TopicSyntax.maximumLength {
                    "it is longer than \(TopicSyntax.maximumLength) bytes"
                } else if topic.contains(0) {
                    "it has a NUL character"
                } else {
                    "it has the wildcard + or #; remove that in the SQL, for example with replace()"
                }
            throw .badArgument(function: "republish", reason: "the rendered topic is not a valid topic name: \(cause)")
        }
        if let jsonTextOutputs { context.jsonTextOutputs = jsonTextOutputs }
        var message = RepublishedMessage(
            topic: topic,
            payload: try payload.bytes(row: row, topic: topic, context: context),
            qos: try qualityOfService(row, event, context),
            retain: try flag(retain, "retain", row, context),
            isDuplicate: event.flags.member(Value.string("dup").bytes).isTrue,
            directDispatch: try flag(directDispatch, "direct_dispatch", row, context),
            from: try sender(row, context),
            userProperties: try userProperties(row, event, context))
        for (property, value) in properties { try set(property, value, row, context, &message) }
        return message
    }

    private func sender(_ row: Value, _ context: TemplateContext) throws(EvaluationError) -> Bytes {
        if let from { return try from.bytes(row: row, context: context) }
        return try context.arena.string(ruleID).bytes
    }

    private func value(_ scalar: Scalar, _ row: Value, _ context: TemplateContext) throws(EvaluationError) -> Value {
        switch scalar {
        case .integer(let value): return .integer(value)
        case .boolean(let value): return .boolean(value)
        case .template(let template):
            if template.isSingleValue { return try template.value(row: row, context: context) }
            return .string(try template.bytes(row: row, context: context))
        }
    }

    /// Without the argument, a column `qos` can raise the QoS of the cause, but not lower it. Differs from EMQX, where a
    /// missing value is 0.
    private func qualityOfService(
        _ row: Value, _ event: RepublishEvent, _ context: TemplateContext
    ) throws(EvaluationError) -> UInt8 {
        let value = try self.value(qos, row, context)
        if inheritsQoS { return event.isNotice ? event.qos : max(event.qos, Self.level(of: value) ?? 0) }
        guard let level = value.isMissing ? event.qos : Self.level(of: value) else {
            throw .badArgument(function: "republish", reason: "the rendered qos is not 0, 1 or 2")
        }
        return level
    }

    /// Nil unless the value is 0, 1 or 2, as a number or as text.
    fileprivate static func level(of value: Value) -> UInt8? {
        let number =
            value.kind == .string ? NumberText.integer(value.bytes) : value.kind == .integer ? value.integer : nil
        guard let number, number >= 0, number <= 2 else { return nil }
        return UInt8(number)
    }

    private func flag(
        _ scalar: Scalar, _ name: String, _ row: Value, _ context: TemplateContext
    ) throws(EvaluationError) -> Bool {
        let value = try self.value(scalar, row, context)
        switch value.kind {
        case .undefined: return false
        case .boolean: return value.isTrue
        case .integer where value.integer == 0 || value.integer == 1: return value.integer == 1
        case .string where compareBytes(value.bytes, Value.string("true").bytes) == 0: return true
        case .string where compareBytes(value.bytes, Value.string("false").bytes) == 0: return false
        default: throw .badArgument(function: "republish", reason: "the rendered \(name) is neither true nor false")
        }
    }
}

// Properties.
extension RepublishAction {
    private typealias Pair = (name: Bytes, value: Bytes)
    private typealias Pairs = UnsafeBufferPointer<Pair>

    /// Differs from EMQX: those of the event keep names that occur more than once.
    private func userProperties(
        _ row: Value, _ event: RepublishEvent, _ context: TemplateContext
    ) throws(EvaluationError) -> Pairs {
        switch userProperties {
        case .ofEvent:
            let pairs = event.publishProperties.member(Value.string("User-Property-Pairs").bytes)
            if pairs.kind == .array { return try self.pairs(pairs, context) }
            return try members(event.publishProperties.member(Value.string("User-Property").bytes), context)
        case .template(let template):
            return try members(try template.value(row: row, context: context), context)
        }
    }

    private func members(_ object: Value, _ context: TemplateContext) throws(EvaluationError) -> Pairs {
        let members = object.members
        let pairs = try storage(members.count, context)
        for index in 0..<members.count {
            pairs[index] = (
                members[index].key, try members[index].value.text(in: context.arena, style: textStyle).bytes
            )
        }
        return UnsafeBufferPointer(pairs)
    }

    private func pairs(_ array: Value, _ context: TemplateContext) throws(EvaluationError) -> Pairs {
        let elements = array.elements
        let pairs = try storage(elements.count, context)
        for index in 0..<elements.count {
            let key = try elements[index].member(Value.string("key").bytes).text(in: context.arena, style: textStyle)
            let value = try elements[index].member(Value.string("value").bytes).text(
                in: context.arena, style: textStyle)
            pairs[index] = (key.bytes, value.bytes)
        }
        return UnsafeBufferPointer(pairs)
    }

    private func storage(
        _ count: Int, _ context: TemplateContext
    ) throws(EvaluationError) -> UnsafeMutableBufferPointer<Pair> {
        let memory = try context.arena.allocate(
            byteCount: count * MemoryLayout<Pair>.stride, alignment: MemoryLayout<Pair>.alignment)
        return UnsafeMutableBufferPointer(start: memory.bindMemory(to: Pair.self, capacity: count), count: count)
    }

    /// An invalid number leaves the property out. Differs from EMQX: so does a lone placeholder without a value, for which
    /// EMQX sends the text `undefined`.
    private func set(
        _ property: Property, _ template: Template, _ row: Value, _ context: TemplateContext,
        _ message: inout RepublishedMessage
    ) throws(EvaluationError) {
        if template.isSingleValue, try template.value(row: row, context: context).isUndefined { return }
        let text = try template.bytes(row: row, context: context)
        switch property {
        case .payloadFormatIndicator:
            if let number = NumberText.integer(text), number == 0 || number == 1 {
                message.payloadFormatIndicator = UInt8(number)
            }
        case .messageExpiryInterval:
            message.messageExpiryInterval = NumberText.integer(text).flatMap { UInt32(exactly: $0) }
        case .contentType: message.contentType = text
        case .responseTopic: message.responseTopic = text
        case .correlationData: message.correlationData = text
        }
    }
}
