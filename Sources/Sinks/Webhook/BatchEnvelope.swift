import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// The constant text around the rows of a batch, such as Loki's `{"streams": … }`.
struct BatchEnvelope: Sendable {
    let prefix: [UInt8]
    let suffix: [UInt8]

    var byteCount: Int { prefix.count + suffix.count }

    /// - Parameter node: text, or a mapping or list that becomes JSON.
    /// - Throws: what is wrong with it.
    init(_ node: YAMLNode, format: BatchSettings.Format) throws(SinkFailure) {
        guard format == .jsonArray || node.text != nil else {
            throw SinkFailure("lines cannot be a JSON value; use \"format: json_array\", or write the envelope as text")
        }
        let text = node.text ?? node.json
        // The array replaces the quotes of a YAML or JSON string, and brackets that stand for it.
        let places =
            format == .jsonArray
            ? text.ranges(of: #/\[\s*(?:"\$\{rows\}"|\$\{rows\})\s*\]|"\$\{rows\}"|\$\{rows\}/#)
            : text.ranges(of: "${rows}")
        guard places.count == 1 else {
            throw SinkFailure("it must hold ${rows} exactly once, as in {streams: \"${rows}\"}")
        }
        guard Template.compile(text, version: .v1).placeholders.count == 1 else {
            throw SinkFailure("its only placeholder is ${rows}; put the values of a row into the body")
        }
        prefix = Array(text[..<places[0].lowerBound].utf8)
        suffix = Array(text[places[0].upperBound...].utf8)
        guard format == .ndjson || isJSON else {
            throw SinkFailure("it is not JSON with an array in the place of ${rows}")
        }
    }

    var isJSONObject: Bool { isJSON && prefix.first { $0 > 0x20 } == UInt8(ascii: "{") }

    /// The string in the array fails if the rows stand inside a string.
    private var isJSON: Bool { (prefix + #"["row"]"#.utf8 + suffix).withUnsafeBytes { (try? JSON.check($0)) != nil } }
}
