import Archive
import Control
import JSONTree

/// Derives a type's schema by decoding it from a decoder that records what it is asked for.
enum JSONSchema {
    static func of(_ type: (some Decodable).Type) -> JSONValue {
        do { return try describe(type).schema } catch { preconditionFailure("\(type) has no schema: \(error)") }
    }

    /// The value is only there to be returned to `init(from:)`.
    fileprivate static func describe<Value: Decodable>(_ type: Value.Type) throws -> (value: Value, schema: JSONValue) {
        var known: (value: Any, schema: JSONValue)?
        switch type {
        case is String.Type: known = ("", ["type": "string"])
        case is Bool.Type: known = (false, ["type": "boolean"])
        case is Double.Type: known = (0.0, ["type": "number"])
        case is JSONValue.Type: known = (JSONValue.null, [:])
        case let integer as any BinaryInteger.Type: known = (integer.init(), ["type": "integer"])
        case let container as any SchemaContainer.Type: known = try container.describe()
        case let choices as any CaseIterable.Type:
            let all = cases(choices)
            known = (
                all[0],
                [
                    "type": "string",
                    "enum": .array(all.map { JSONValue(text: ($0 as? any RawRepresentable)?.rawValue as? String) }),
                ]
            )
        default: break
        }
        if let known, let value = known.value as? Value { return (value, known.schema) }
        let recorder = Recorder()
        let value = try Value(from: recorder)
        var schema: JSONValue = ["type": "object", "properties": .object(recorder.properties)]
        let required = recorder.properties.keys.filter { !recorder.optional.contains($0) }.sorted()
        if !required.isEmpty { schema["required"] = .array(required.map(JSONValue.string)) }
        return (value, schema)
    }

    private static func cases<Choice: CaseIterable>(_ type: Choice.Type) -> [Any] { Array(type.allCases) }
}

private protocol SchemaContainer {
    static func describe() throws -> (value: Any, schema: JSONValue)
}

/// It has no empty value, so it can be described only as a list's element.
private protocol EncodedAsText {}

extension ArchiveFileName: EncodedAsText {}
extension FileEntry: EncodedAsText {}

extension Array: SchemaContainer where Element: Decodable {
    fileprivate static func describe() throws -> (value: Any, schema: JSONValue) {
        let isText = Element.self is any EncodedAsText.Type
        return (
            Self(),
            ["type": "array", "items": isText ? ["type": "string"] : try JSONSchema.describe(Element.self).schema]
        )
    }
}

extension Dictionary: SchemaContainer where Value: Decodable {
    fileprivate static func describe() throws -> (value: Any, schema: JSONValue) {
        (Self(), ["type": "object", "additionalProperties": try JSONSchema.describe(Value.self).schema])
    }
}

extension Nullable: SchemaContainer {
    fileprivate static func describe() throws -> (value: Any, schema: JSONValue) {
        (Self(wrappedValue: nil), try JSONSchema.describe(Value.self).schema.adding(["nullable": true]))
    }
}

/// Takes synthesized conformances of structs, which ask only for keys.
private final class Recorder: Decoder {
    private struct Unsupported: Error {}

    private struct Keyed<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let recorder: Recorder
        var codingPath: [any CodingKey] { [] }
        var allKeys: [Key] { [] }

        func contains(_ key: Key) -> Bool { true }

        /// Asked only for optionals.
        func decodeNil(forKey key: Key) -> Bool {
            recorder.optional.insert(ControlJSON.snakeCase(key.stringValue))
            return false
        }

        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            let (value, schema) = try JSONSchema.describe(type)
            recorder.properties[ControlJSON.snakeCase(key.stringValue)] = schema
            return value
        }

        func nestedContainer<Nested>(keyedBy: Nested.Type, forKey: Key) throws -> KeyedDecodingContainer<Nested> {
            throw Unsupported()
        }
        func nestedUnkeyedContainer(forKey: Key) throws -> any UnkeyedDecodingContainer { throw Unsupported() }
        func superDecoder() throws -> any Decoder { throw Unsupported() }
        func superDecoder(forKey: Key) throws -> any Decoder { throw Unsupported() }
    }

    var properties: [String: JSONValue] = [:]
    var optional: Set<String> = []
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key>(keyedBy: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Keyed(recorder: self))
    }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Unsupported() }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw Unsupported() }
}
