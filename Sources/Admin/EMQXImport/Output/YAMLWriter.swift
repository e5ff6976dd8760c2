import Buffers
import ConfigSchema
import EMQXSyntax
import JSONTree

/// Writes YAML as a person would: short collections on one line, quotes only where they are needed.
///
/// libyaml's emitter cannot replace it: that one escapes emoji, and quotes a block that has a tab or a trailing space.
enum YAMLWriter {
    private static let maxFlowWidth = 110

    /// The roots of a mapping, with an empty line between them.
    static func document(_ root: Setting, comment: String? = nil) -> String {
        let sections = root.entries.map { lines(key: $0.key, $0.value, indent: 0).joined(separator: "\n") + "\n" }
        return ((comment.map { ["# \($0)\n"] } ?? []) + sections).joined(separator: "\n")
    }

    private static func lines(key: String, _ value: Setting, indent: Int) -> [String] {
        let head = String(repeating: " ", count: indent) + scalar(key, inFlow: false) + ":"
        if let block = literalBlock(value, indent: indent + 2) { return ["\(head) \(block[0])"] + block.dropFirst() }
        let isShort = value.kind == .map ? value.keys.isEmpty : value.items.allSatisfy(\.isScalar)
        if isShort, let line = oneLine(value, after: head) { return [line] }
        return [head] + lines(inside: value, indent: indent + 2)
    }

    private static func lines(inside value: Setting, indent: Int) -> [String] {
        if value.kind == .map { return value.entries.flatMap { lines(key: $0.key, $0.value, indent: indent) } }
        let dash = String(repeating: " ", count: indent) + "-"
        return value.items.flatMap { item -> [String] in
            if let line = oneLine(item, after: dash) { return [line] }
            let inner = lines(inside: item, indent: indent + 2)
            return [dash + inner[0].dropFirst(indent + 1)] + inner.dropFirst()
        }
    }

    /// Nil for a collection that is too long.
    private static func oneLine(_ value: Setting, after head: String) -> String? {
        let line = "\(head) \(flow(value, inFlow: false))"
        return line.utf8.count <= maxFlowWidth || value.items.isEmpty && value.keys.isEmpty ? line : nil
    }

    private static func flow(_ value: Setting, inFlow: Bool = true) -> String {
        switch value.kind {
        case .map:
            "{" + value.entries.map { "\(scalar($0.key, inFlow: true)): \(flow($0.value))" }.joined(separator: ", ")
                + "}"
        case .list: "[" + value.items.map { flow($0) }.joined(separator: ", ") + "]"
        case .null: "null"
        case .word: value.text
        default: scalar(value.text, inFlow: inFlow)
        }
    }

    /// The indicator and the lines; nil where a literal block would not keep the text exactly.
    private static func literalBlock(_ value: Setting, indent: Int) -> [String]? {
        let scalars = value.text.unicodeScalars
        guard value.kind == .block || value.kind == .text && scalars.contains("\n"),
            scalars.first?.properties.isWhitespace == false, !value.text.hasSuffix("\n\n"),
            scalars.allSatisfy({ $0 == "\n" || $0 == "\t" || $0.isPrintableInYAML })
        else { return nil }
        let endsLine = scalars.last == "\n"
        let lines = scalars.dropLast(endsLine ? 1 : 0).split(separator: "\n", omittingEmptySubsequences: false)
        let padding = String(repeating: " ", count: indent)
        return [endsLine ? "|" : "|-"] + lines.map { $0.isEmpty ? "" : padding + String(Substring($0)) }
    }

    private static func scalar(_ text: String, inFlow: Bool) -> String {
        if isPlain(text, inFlow: inFlow) { return text }
        let scalars = text.unicodeScalars
        if scalars.contains(where: { $0 == "\"" || $0 == "\\" }), scalars.allSatisfy(\.isPrintableInYAML) {
            return "'" + scalars.map { $0 == "'" ? "''" : String($0) }.joined() + "'"
        }
        return JSONValue.string(text).flowYAML
    }

    private static func isPlain(_ text: String, inFlow: Bool) -> Bool {
        let punctuation = (inFlow ? "_-./@ " : "_-./@ :?=&${}").unicodeScalars
        let scalars = text.unicodeScalars
        guard let first = scalars.first, first.isASCIIAlphanumeric || first == "/",
            scalars.allSatisfy({ $0.isASCIIAlphanumeric || punctuation.contains($0) }),
            scalars.last != " ", scalars.last != ":", !text.hasSubstring(": "), case .string = YAMLScalar(plain: text)
        else { return false }
        return true
    }
}
