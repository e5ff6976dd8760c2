import ConfigSchema
import RuleEngine
import RuleFiles

/// An event that a person describes on the command line; what is not given has the value that tests of rules have.
package struct TryRequest: Sendable {
    /// In any spelling; nil means what the statement listens to.
    package var event: String?
    /// Nil means one that the statement's FROM takes.
    package var topic: String?
    /// On a topic with a binary format, JSON or a YAML mapping is encoded.
    package var payload: [UInt8]?
    /// Whether `payload` has the message's bytes, whatever they look like.
    package var isPayloadRaw = false
    /// In place of a missing payload. On a topic with a binary format, an empty object takes its place.
    package var examplePayload: [UInt8]?
    package var clientID: String?
    package var username: String?
    package var qos: Int?
    package var isRetained = false
    /// `column=value`. For a column of text or words the value is the text, a JSON string what it means; for others it is
    /// JSON.
    package var settings: [String] = []
    /// Since 1970.
    package var nowNanoseconds: Int64

    package init(nowNanoseconds: Int64) { self.nowNanoseconds = nowNanoseconds }

    /// What is wrong with the command line; a sentence's beginning without a full stop.
    package struct Mistake: Error, CustomStringConvertible {
        package let description: String
    }

    struct Resolved {
        let event: EventName
        let columns: [String: StoredValue]
        /// Nil unless the payload has a binary format.
        let format: WrittenPayload?

        var topic: [UInt8] {
            if case .string(let topic)? = columns["topic"] { topic } else { [] }
        }

        var dictionary: DictionaryEvent { DictionaryEvent(columns.map { (name: $0.key, value: $0.value) }) }

        func isTaken(by rule: CompiledRule) -> Bool { topic.withUnsafeBytes { rule.listens(to: event, topic: $0) } }
    }

    func resolved(for rule: CompiledRule) throws(Mistake) -> Resolved {
        let event = try eventName(rule)
        var columns = RuleTestInput.fixedColumns(of: event, nowNanoseconds, source: rule.sources.first)
        let typed = TypedTopics(rule)
        if event.columns.contains("topic"), let topic = typed.sampleTopic ?? Self.topic(rule) {
            columns["topic"] = Self.text(topic)
        }
        if let topic, topic.isEmpty || topic.contains(where: { $0 == "+" || $0 == "#" }) {
            throw Mistake(description: "--topic: a message's topic must not be empty or have wildcards")
        }
        var given: [(column: String, option: String, value: StoredValue)] = []
        if let topic { given.append(("topic", "--topic", Self.text(topic))) }
        if let payload { given.append(("payload", "--payload", .string(payload))) }
        if let clientID { given.append(("clientid", "--clientid", Self.text(clientID))) }
        if let username { given.append(("username", "--username", Self.text(username))) }
        if let qos { given.append(("qos", "--qos", .integer(qos))) }
        if isRetained {
            given.append(
                event == .bridgeMessage
                    ? ("retain", "--retain", .boolean(true)) : ("flags", "--retain", Self.flags(retain: true)))
        }
        for (column, option, value) in given {
            guard event.columns.contains(column) else {
                throw Mistake(description: "\(option): \(event.rawValue) has no column \"\(column)\"")
            }
            columns[column] = value
        }
        for setting in settings {
            let (column, value) = try Self.setting(setting, event)
            columns[column] = value
        }
        let format = typed.format(of: columns)
        if case .string(let written)? = columns["payload"] {
            columns["payload"] = .string(try bytes(ofPayload: written, as: format))
        }
        return Resolved(event: event, columns: columns, format: format)
    }

    private func bytes(ofPayload written: [UInt8], as format: WrittenPayload?) throws(Mistake) -> [UInt8] {
        if let examplePayload, payload == nil, !settings.contains(where: { $0.hasPrefix("payload=") }) {
            guard let format else { return examplePayload }
            // A message with required fields has no empty form; the rule then reports what is missing.
            return (try? format.bytes(of: StoredValue.object([]))) ?? []
        }
        guard let format, !isPayloadRaw else { return written }
        do throws(WrittenPayload.Misfit) { return try format.bytes(ofText: written) } catch {
            throw Mistake(description: "--payload: \(error.message)")
        }
    }

    private func eventName(_ rule: CompiledRule) throws(Mistake) -> EventName {
        if let event {
            let (found, hint) = RuleTestInput.event(named: event)
            guard let found else {
                throw Mistake(description: "--event: there is no event \"\(event)\"" + (hint.map { "; \($0)" } ?? ""))
            }
            return found
        }
        let events = rule.topics.map(\.event)
        if events.contains(.messagePublish) { return .messagePublish }
        if events.contains(.bridgeMessage) { return .bridgeMessage }
        return topic == nil && payload == nil ? events.first ?? .messagePublish : .messagePublish
    }

    /// The first filter with words for its wildcards.
    private static func topic(_ rule: CompiledRule) -> String? {
        for case .filter(let filter) in rule.topics {
            return filter.split(separator: "/", omittingEmptySubsequences: false)
                .map { $0 == "+" || $0 == "#" ? "1" : String($0) }.joined(separator: "/")
        }
        return nil
    }

    private static func setting(_ setting: String, _ event: EventName) throws(Mistake) -> (String, StoredValue) {
        guard let equals = setting.firstIndex(of: "=") else {
            throw Mistake(description: "--set takes column=value, not \"\(setting)\"")
        }
        let column = String(setting[..<equals])
        let value = Array(setting[setting.index(after: equals)...].utf8)
        if RuleTestInput.isAliasNames(column, of: event) {
            guard let names = StoredValue(json: value), case .array = names else {
                throw Mistake(description: "--set: \(column) must be an array")
            }
            return (column, names)
        }
        guard event.columns.contains(column) else {
            let hint = didYouMean(column, event.columns).map { "; did you mean \"\($0)\"?" }
            throw Mistake(
                description: "--set: \(event.rawValue) has no column \"\(column)\""
                    + (hint ?? "; it has \(event.columns.joined(separator: ", "))"))
        }
        if column == "payload" { return (column, .string(value)) }
        let kind = EventDeclaration.of(event).columns.first { $0.name == column }?.kind ?? .text
        let decoded = StoredValue(json: value)
        switch (kind, decoded) {
        case (.text, .string(let text)?): return (column, .string(text))
        case (.word, .string(let text)?): return (column, .atom(text))
        case (.text, _): return (column, .string(value))
        case (.word, _): return (column, .atom(value))
        case (.integer, .integer?), (.boolean, .boolean?), (.object, .object?):
            if let decoded { return (column, decoded) }
            fallthrough
        default:
            throw Mistake(
                description:
                    "--set: \(column) must be \(kind == .boolean ? "true or false" : "an \(kind.rawValue)"), not "
                    + "\"\(String(decoding: value, as: UTF8.self))\"")
        }
    }

    private static func text(_ text: String) -> StoredValue { .string(Array(text.utf8)) }

    private static func flags(retain: Bool) -> StoredValue {
        .object([
            StoredMember(key: Array("dup".utf8), value: .boolean(false)),
            StoredMember(key: Array("retain".utf8), value: .boolean(retain)),
        ])
    }
}
