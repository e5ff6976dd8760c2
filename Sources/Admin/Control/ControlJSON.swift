import FoundationEssentials
import Glibc

/// The JSON form of requests and responses.
package enum ControlJSON {
    package static func encode(_ value: some Encodable, pretty: Bool = false) throws(ControlError) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting =
            pretty ? [.sortedKeys, .withoutEscapingSlashes, .prettyPrinted] : [.sortedKeys, .withoutEscapingSlashes]
        do { return Array(try encoder.encode(value)) } catch {
            throw ControlError(.rejected, "the result cannot be written as JSON: it is nested too deeply")
        }
    }

    /// - Throws: an error that names the member at fault.
    package static func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws(ControlError) -> Value
    {
        // Foundation's decoder traps on some invalid bytes in object keys.
        guard String(validating: bytes, as: UTF8.self) != nil, memchr(bytes, 0, bytes.count) == nil else {
            throw ControlError(.rejected, "the JSON is not UTF-8")
        }
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        do { return try decoder.decode(type, from: Data(bytes)) } catch {
            throw ControlError(.rejected, describe(error))
        }
    }

    package static func snakeCase(_ name: String) -> String {
        name.map { $0.isUppercase ? "_" + $0.lowercased() : String($0) }.joined()
    }

    private static func describe(_ error: any Error) -> String {
        func path(_ keys: [any CodingKey]) -> String {
            let text = keys.map { $0.intValue.map { "[\($0)]" } ?? "." + snakeCase($0.stringValue) }.joined()
            return text.isEmpty ? "the JSON" : "\"\(text.drop { $0 == "." })\""
        }
        switch error as? DecodingError {
        case .keyNotFound(let key, let context): return "\(path(context.codingPath + [key])) is missing"
        case .valueNotFound(_, let context): return "\(path(context.codingPath)) must not be null"
        case .typeMismatch(let type, let context): return "\(path(context.codingPath)) must be \(noun(type))"
        case .dataCorrupted(let context) where !context.codingPath.isEmpty:
            return "\(path(context.codingPath)) has a value that is not allowed"
        default: return "the JSON is invalid, or has a number that is out of range"
        }
    }

    private static func noun(_ type: Any.Type) -> String {
        if type is String.Type { return "a string" }
        if type is Bool.Type { return "true or false" }
        if type is any BinaryInteger.Type { return "an integer" }
        if type is Double.Type { return "a number" }
        return "\(type)".hasPrefix("Array") ? "an array" : "an object"
    }
}
