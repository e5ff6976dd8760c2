package import ConfigSchema
package import RuleEngine
import TableFiles

/// Makes an event of a test's input: what is not given has a fixed value, so that a test's result never changes.
package enum RuleTestInput {
    /// Short forms that are no columns.
    private static let extras = ["event", "at", "restart", "forget", "retain", "dup", "user_properties"]
    static let defaultTopic = "t"

    /// - Parameters:
    ///   - defaults: columns that the event has are taken from them.
    ///   - rule: if it reads a source and no topic, an input without `event` is that source's message.
    package static func read(
        _ own: YAMLNode, over defaults: YAMLNode?, now: Int64, of rule: CompiledRule?, typed: TypedTopics,
        _ context: inout ReadContext
    ) -> RuleTestCase.Input? {
        let node = own.merged(over: defaults)
        guard let entries = node.entries else {
            context.report(node.problem(.wrongType, "an input must be a mapping of columns, not \(node.kindInWords)"))
            return nil
        }
        let source = rule?.sources.first
        let isBridged = source != nil && rule?.topics.contains { $0.event == .messagePublish } == false
        guard let event = node["event"] == nil && isBridged ? .bridgeMessage : event(node["event"], &context),
            let at = offset(node["at"], &context)
        else { return nil }
        if own["restart"] ?? own["forget"] != nil {
            return command(own, &context).map { RuleTestCase.Input(at: at, event: event, columns: [], command: $0) }
        }
        let before = context.errorCount
        let named = node["event"]?.text?.wholeMatch(of: /\$bridges\/(.*)/).map { String($0.1) }
        var columns = fixedColumns(of: event, now + at, source: named ?? source)
        if event == .messagePublish, let topic = typed.sampleTopic { columns["topic"] = text(topic) }
        for entry in entries where !extras.contains(entry.name) && !entry.name.hasPrefix("x-") {
            guard event.columns.contains(entry.name) || isAliasNames(entry.name, of: event) else {
                let isOfOthers =
                    own[entry.name] == nil && EventName.allCases.contains { $0.columns.contains(entry.name) }
                if isOfOthers { continue }
                let hint = didYouMean(entry.name, event.columns + extras).map { "did you mean \"\($0)\"?" }
                context.report(
                    entry.key.problem(.unknownKey, "\(event.rawValue) has no column \"\(entry.name)\"", hint: hint))
                continue
            }
            columns[entry.name] = StoredValue(yaml: entry.value, isWord: isWord(entry.name, of: event))
        }
        if let written = node["payload"], event.columns.contains("payload") {
            let format = typed.format(of: columns)
            columns["payload"] = payload(written, as: format, &context)
        }
        addExtras(node, &columns, &context)
        guard context.errorCount == before else { return nil }
        return RuleTestCase.Input(at: at, event: event, columns: columns.map { ($0.key, $0.value) })
    }

    private static func command(_ entry: YAMLNode, _ context: inout ReadContext) -> RuleTestCase.Command? {
        let isAlone = entry.entries?.count { $0.name != "at" } == 1
        if let restart = entry["restart"] {
            if isAlone, restart.scalar == .bool(true) { return .restart }
            context.report(
                restart.problem(.badTest, "a restart must be an entry of its own: {at: 30s, restart: true}"))
        } else if let key = entry["forget"] {
            if isAlone { return .forget(key) }
            context.report(key.problem(.badTest, "forget must be an entry of its own: {at: 1m, forget: oven}"))
        }
        return nil
    }

    /// Whether it is `sparkplug_metrics`, which an input may have in place of a birth before it.
    package static func isAliasNames(_ column: String, of event: EventName) -> Bool {
        column == Column.sparkplugMetrics.name && (event == .messagePublish || event == .bridgeMessage)
    }

    private static func isWord(_ column: String, of event: EventName) -> Bool {
        event.declaration.columns.contains { $0.name == column && $0.kind == .word }
    }

    private static func event(_ node: YAMLNode?, _ context: inout ReadContext) -> EventName? {
        guard let node else { return .messagePublish }
        let (event, hint) = event(named: node.text ?? "")
        if event == nil {
            context.report(node.problem(.badValue, "there is no event \(node.kindInWords)", hint: hint))
        }
        return event
    }

    /// By any of its spellings: `client_connected`, `client.connected`, `$events/client_connected`.
    package static func event(named text: String) -> (event: EventName?, hint: String?) {
        if let event = EventName(rawValue: text) ?? EventName.named(topic: text)
            ?? EventName.named(topic: "$events/\(text)") ?? EventName.named(topic: "$events/sys/\(text)")
        {
            return (event, nil)
        }
        if text == "message_publish" { return (.messagePublish, nil) }
        let names = EventName.allCases.compactMap { $0.topics.first.map { String($0.dropFirst("$events/".count)) } }
        return (nil, didYouMean(text, names).map { "did you mean \"\($0)\"?" })
    }

    /// A test's time and this are together no time that can't be.
    static let longestOffset = Duration.seconds(10_000 * 86_400)

    private static func offset(_ node: YAMLNode?, _ context: inout ReadContext) -> Int64? {
        guard let node else { return 0 }
        guard let duration = node.text.flatMap(Units.duration), duration <= longestOffset else {
            context.report(
                node.problem(.badValue, "at takes a duration such as 60s, up to 10000d, not \(node.kindInWords)"))
            return nil
        }
        return duration.wholeNanoseconds
    }

    // MARK: Columns

    package static func fixedColumns(of event: EventName, _ now: Int64, source: String? = nil) -> [String: StoredValue]
    {
        let milliseconds = StoredValue.integer(Int(now / 1_000_000))
        let noProperties = StoredValue(members: ["User-Property": .object([])])
        let fixed: [String: StoredValue] = [
            "id": text("0005F0E0A0B0C0D0E0F0A1B2C3D4E5F6"), "clientid": text("test"), "username": .undefined,
            "payload": text(""),
            "peerhost": text("127.0.0.1"), "peername": text("127.0.0.1:50000"), "sockname": text("127.0.0.1:1883"),
            "topic": text(defaultTopic), "qos": .integer(0),
            "flags": StoredValue(members: ["dup": .boolean(false), "retain": .boolean(false)]),
            "pub_props": noProperties, "client_attrs": .object([]),
            "publish_received_at": milliseconds, "connected_at": milliseconds, "disconnected_at": milliseconds,
            "from_clientid": text("test"), "from_username": .undefined, "proto_name": text("MQTT"),
            "proto_ver": .integer(5),
            "keepalive": .integer(60), "clean_start": .boolean(true), "receive_maximum": .integer(32),
            "expiry_interval": .integer(0),
            "is_bridge": .boolean(false), "mountpoint": .undefined, "conn_props": noProperties,
            "disconn_props": noProperties, "sub_props": noProperties, "unsub_props": noProperties,
            "puback_props": noProperties,
            "reason_code": word("success"), "is_anonymous": .boolean(true), "is_superuser": .boolean(false),
            "action": word("publish"), "authz_source": word("default"), "result": word("allow"),
            "name": text("alarm"), "details": .object([]), "message": text("something is wrong"),
            "activated_at": milliseconds, "deactivated_at": milliseconds,
            "server": text("127.0.0.1:1883"), "dup": .boolean(false), "retain": .boolean(false),
            "message_received_at": milliseconds,
        ]
        var columns: [String: StoredValue] = [
            "event": word(event.rawValue), "timestamp": milliseconds, "node": text("sluice@127.0.0.1"),
        ]
        for column in event.columns { if let value = fixed[column] { columns[column] = value } }
        switch event {
        case .bridgeMessage: columns["event"] = word(RuleTopic.sourcePrefix + (source ?? "mqtt:test"))
        case .messageDropped: columns["reason"] = word("no_subscribers")
        case .deliveryDropped: columns["reason"] = word("queue_full")
        case .schemaValidationFailed:
            columns["validation"] = text("test")
            columns["kind"] = word("declaration")
            columns["action"] = word("reject")
            columns["path"] = text("")
            columns["reason"] = text("the payload is not JSON")
            columns["offset"] = .integer(0)
        case .messageTransformationFailed:
            columns["transformation"] = text("test")
            columns["action"] = word("reject")
            columns["reason"] = text("the payload is not JSON, at byte 0")
        case .clientDisconnected: columns["reason"] = word("normal")
        case .clientCheckAuthnComplete: columns["reason_code"] = text("success")
        default: break
        }
        return columns
    }

    /// `retain`, `dup` and `user_properties` go where the event has them.
    private static func addExtras(
        _ node: YAMLNode, _ columns: inout [String: StoredValue], _ context: inout ReadContext
    ) {
        for flag in ["retain", "dup"] {
            guard let given = node[flag], !given.isNull,
                let value = context.under(flag, { FieldType<Bool>.bool.read(given, &$0) })
            else { continue }
            if columns[flag] != nil { columns[flag] = .boolean(value) }
            guard case .object(let flags) = columns["flags"] else { continue }
            columns["flags"] = .object(
                flags.map { $0.key == Array(flag.utf8) ? StoredMember(key: $0.key, value: .boolean(value)) : $0 })
        }
        if let entries = node["user_properties"]?.entries {
            let pairs = entries.map { entry in
                StoredValue(members: ["key": text(entry.name), "value": text(entry.value.text ?? "")])
            }
            let properties = Dictionary(entries.map { ($0.name, text($0.value.text ?? "")) }) { $1 }
            columns["pub_props"] = StoredValue(members: [
                "User-Property": StoredValue(members: properties), "User-Property-Pairs": .array(pairs),
            ])
        }
    }

    /// `{hex: …}` and `{base64: …}` give bytes. Without a format, text stays as it is and other nodes become JSON text.
    private static func payload(_ node: YAMLNode, as format: WrittenPayload?, _ context: inout ReadContext)
        -> StoredValue
    {
        if let encoding = ByteText.encoding(of: node), let digits = node[encoding] {
            if let bytes = ByteText.bytes(digits.text ?? "", encoding: encoding) { return .string(bytes) }
            context.report(digits.problem(.badValue, "this is not valid \(encoding)"))
        } else if let format {
            do throws(WrittenPayload.Misfit) { return .string(try format.bytes(of: node)) } catch {
                context.report(error.problem(in: node))
            }
        }
        return text(node.text ?? node.json)
    }

    private static func text(_ text: String) -> StoredValue { .string(Array(text.utf8)) }
    private static func word(_ text: String) -> StoredValue { .atom(Array(text.utf8)) }
}
