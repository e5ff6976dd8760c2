import Buffers
import Dispatcher
import HTTPClient
import RowQueue
import RuleEngine

/// A webhook's configured headers. A record holds only those that depend on its row. No value can end its line.
/// [RFC 9110 §5.5]
struct WebhookHeaders: Sendable {
    /// One with `isValid` is left out unless its rendered value passes.
    private typealias Header = (name: Template, value: Template, isValid: (@Sendable (Bytes) -> Bool)?)

    /// Most messages lack them, and a template must not send `undefined` for those.
    private static let traceHeaders: [String: @Sendable (Bytes) -> Bool] = [
        "traceparent": { TraceContext.isParent($0) }, "tracestate": { TraceContext.isState($0) },
    ]

    private let variable: [Header]
    /// Lines, each ended by NUL.
    private let constant: [UInt8]
    private let defaults: [UInt8]
    let placeholders: [Template.Placeholder]

    init(_ settings: WebhookSettings) throws(SinkFailure) {
        let compiled: [Header] = settings.uniqueHeaders.map { header in
            let isValid = Self.traceHeaders[header.name.lowercased()]
            func compile(_ text: String) -> Template {
                Template.compile(
                    text, version: settings.ruleVersion, missing: isValid == nil ? settings.missing : .empty)
            }
            return (compile(header.name), compile(header.value), isValid)
        }
        let output = OutputBuffer()
        var variable: [Header] = []
        for header in compiled {
            guard let name = header.name.constant, let value = header.value.constant else {
                variable.append(header)
                continue
            }
            do throws(EvaluationError) {
                try Self.appendLine(to: output, name: { output.append(name) }, value: { output.append(value) })
            } catch {
                let shown = String(decoding: name.prefix(40), as: UTF8.self)
                throw SinkFailure(
                    Self.isName(name)
                        ? "the value of header \(shown) has a control character" : "\"\(shown)\" is no header name")
            }
        }
        self.variable = variable
        constant = Array(output.bytes)
        defaults = Array("accept: application/json\0content-type: \(settings.defaultContentType)\0".utf8)
        placeholders = compiled.flatMap { $0.name.placeholders + $0.value.placeholders }
    }

    /// Appends the lines that depend on the row.
    func render(row: Value, into output: OutputBuffer, context: TemplateContext) throws(EvaluationError) {
        for header in variable {
            do throws(EvaluationError) {
                if let isValid = header.isValid, !isValid(try header.value.bytes(row: row, context: context)) {
                    continue
                }
                try Self.appendLine(to: output) { () throws(EvaluationError) in
                    try header.name.render(row: row, into: output, context: context)
                } value: { () throws(EvaluationError) in
                    try header.value.render(row: row, into: output, context: context)
                }
            } catch {
                let name = header.name.constant.map { "." + String(decoding: $0, as: UTF8.self) }
                throw context.failure(error, in: "headers" + (name ?? ""))
            }
        }
    }

    /// Sets a request's headers, each name once. Constant ones win over the record's, which an earlier configuration
    /// may have rendered.
    func fill(_ headers: HeaderLines, recordLines: Bytes) {
        headers.removeAll()
        constant.withUnsafeBytes { headers.append(lines: $0) }
        headers.appendMissing(lines: recordLines)
        defaults.withUnsafeBytes { headers.appendMissing(lines: $0) }
    }

    private static func appendLine(
        to output: OutputBuffer, name: () throws(EvaluationError) -> Void, value: () throws(EvaluationError) -> Void
    ) throws(EvaluationError) {
        let start = output.count
        try name()
        guard isName(output.bytes[start...]) else {
            throw .badArgument(function: "http", reason: "a rendered header name is invalid")
        }
        output.append(": ")
        let mark = output.count
        try value()
        let rendered = output.bytes[mark...]
        guard rendered.allSatisfy({ $0 >= 0x20 && $0 != 0x7F || $0 == 0x09 }) else {
            throw .badArgument(function: "http", reason: "a rendered header value has a control character")
        }
        if rendered.allSatisfy({ $0 == 0x20 || $0 == 0x09 }) {
            // For libcurl, `Name:` removes a header and `Name;` sends an empty one.
            output.truncate(to: mark - 2)
            output.append(UInt8(ascii: ";"))
        }
        output.append(UInt8(0))
    }

    /// [RFC 9110 §5.6.2]
    private static func isName(_ bytes: some Collection<UInt8>) -> Bool {
        !bytes.isEmpty
            && bytes.allSatisfy { byte in
                switch byte {
                case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
                case 0x21, 0x23...0x27, 0x2A, 0x2B, 0x2D, 0x2E, 0x5E, 0x5F, 0x60, 0x7C, 0x7E: true
                default: false
                }
            }
    }
}
