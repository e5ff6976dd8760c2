import FoundationEssentials

/// JSON outside the message path: tokens, stored tables, reports and the API. The rule engine has its own values.
package indirect enum JSONValue: Sendable, Equatable {
    case null
    case boolean(Bool)
    case integer(Int)
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object([String: JSONValue])

    /// Null for nil.
    package init(text: String?) { self = text.map(JSONValue.string) ?? .null }

    /// Returns nil unless the bytes are JSON in UTF-8, nested at most 512 levels deep. A byte order mark is ignored, as
    /// some HTTP clients and servers send one. [RFC 8259 §8.1]
    package init?(_ bytes: [UInt8]) {
        guard let value = JSONParser.parse(bytes.trimmingPrefix([0xEF, 0xBB, 0xBF])) else { return nil }
        self = value
    }

    /// With sorted keys, so that equal values have equal bytes.
    package func encoded(pretty: Bool = false) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting =
            pretty ? [.sortedKeys, .prettyPrinted, .withoutEscapingSlashes] : [.sortedKeys, .withoutEscapingSlashes]
        // Only a number that is not finite or nesting beyond 512 levels fails, and no parsed value has either.
        do { return Array(try encoder.encode(self)) } catch { return Array("null".utf8) }
    }

    /// On one line.
    package var text: String { String(decoding: encoded(), as: UTF8.self) }

    /// Setting a member of a value that is not an object makes it one.
    package subscript(_ key: String) -> JSONValue? {
        get { members?[key] }
        set {
            var members = members ?? [:]
            self = .null
            members[key] = newValue
            self = .object(members)
        }
    }

    package var string: String? { if case .string(let text) = self { text } else { nil } }
    package var integer: Int? { if case .integer(let value) = self { value } else { nil } }
    package var items: [JSONValue]? { if case .array(let items) = self { items } else { nil } }
    package var members: [String: JSONValue]? { if case .object(let members) = self { members } else { nil } }
    package var boolean: Bool? { if case .boolean(let value) = self { value } else { nil } }

    /// Another value in place of this one; two objects are merged member by member.
    package func overlaid(by other: JSONValue) -> JSONValue {
        guard let members, let others = other.members else { return other }
        return .object(members.merging(others) { $0.overlaid(by: $1) })
    }

    /// Whether a flag is set, as EMQX reads it: `true`, a number from 1 on, or either as a string.
    package var isSet: Bool {
        switch self {
        case .boolean(let value): value
        case .integer(let value): value >= 1
        case .string(let text): text == "true" || Int(text).map { $0 >= 1 } ?? false
        default: false
        }
    }

    /// A number as whole seconds, rounded down; nil for other values and for numbers out of range.
    package var seconds: Int64? {
        switch self {
        case .integer(let value): Int64(value)
        case .number(let value): value.isFinite && abs(value) < 9e15 ? Int64(value.rounded(.down)) : nil
        default: nil
        }
    }
}

extension JSONValue: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let value = try? container.decode(String.self) {
            self = .string(value)
        } else if let value = try? container.decode(Bool.self) {
            self = .boolean(value)
        } else if let value = try? container.decode(Int.self) {
            self = .integer(value)
        } else if let value = try? container.decode(Double.self) {
            self = .number(value)
        } else if (try? decoder.unkeyedContainer()) != nil {
            self = .array(try container.decode([JSONValue].self))
        } else {
            self = .object(try container.decode([String: JSONValue].self))
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .boolean(let value): try container.encode(value)
        case .integer(let value): try container.encode(value)
        case .number(let value): try container.encode(value)
        case .string(let value): try container.encode(value)
        case .array(let value): try container.encode(value)
        case .object(let value): try container.encode(value)
        }
    }
}
