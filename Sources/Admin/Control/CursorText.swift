import FoundationEssentials

/// A position in a list as opaque text that is safe in a URL.
package enum CursorText {
    package static func encode(_ position: some Encodable) throws(ControlError) -> String {
        Data(try ControlJSON.encode(position)).base64EncodedString().replacing("+", with: "-").replacing("/", with: "_")
    }

    /// Nil for any other text.
    package static func decode<Position: Decodable>(_ type: Position.Type, from text: String) -> Position? {
        Data(base64Encoded: text.replacing("-", with: "+").replacing("_", with: "/")).flatMap {
            try? ControlJSON.decode(type, from: Array($0))
        }
    }
}
