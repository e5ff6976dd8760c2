import JSONTree

/// EMQX converts a member to its declared type, so back ends send `"qos": "1"` and `"payload": 42`.
enum LooseJSON {
    private static let integers: Set = [
        "qos", "nl", "rap", "rh", "message_expiry_interval", "payload_format_indicator",
    ]
    private static let booleans: Set = ["retain", "is_superuser"]
    private static let texts: Set = ["payload", "topic", "correlation_data", "user_id", "password", "who"]

    /// The value with those members converted.
    static func converted(_ value: JSONValue) -> JSONValue {
        if let items = value.items { return .array(items.map(converted)) }
        guard var members = value.members else { return value }
        for (name, member) in members { members[name] = converted(member, named: name) }
        return .object(members)
    }

    private static func converted(_ value: JSONValue, named name: String) -> JSONValue {
        if integers.contains(name) { return value.string.flatMap { Int($0) }.map(JSONValue.integer) ?? value }
        if booleans.contains(name) { return value.string.flatMap { Bool($0) }.map(JSONValue.boolean) ?? value }
        if texts.contains(name) { return text(value) }
        if name == "user_properties", let members = value.members { return .object(members.mapValues(text)) }
        return name == "properties" ? converted(value) : value
    }

    private static func text(_ value: JSONValue) -> JSONValue {
        switch value {
        case .integer, .boolean: .string(value.text)
        // A larger number has lost digits.
        case .number(let number) where abs(number) < 1e15: .string(value.text)
        default: value
        }
    }
}
