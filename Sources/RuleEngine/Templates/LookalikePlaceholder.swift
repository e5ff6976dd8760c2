/// A placeholder of another template language, such as `{{clientid}}`, which a template leaves as it is.
package struct LookalikePlaceholder {
    package let path: String
    /// Its bytes in the template.
    package let span: Range<Int>

    private struct Form {
        let open: [UInt8]
        let close: [UInt8]
        /// Whether ordinary text hardly has this form. The others count only around a name that the rule selects.
        let isDistinct: Bool

        init(_ open: String, _ close: String, isDistinct: Bool = false) {
            self.open = Array(open.utf8)
            self.close = Array(close.utf8)
            self.isDistinct = isDistinct
        }
    }

    private static let forms = [
        Form("{{", "}}", isDistinct: true), Form("{{ ", " }}", isDistinct: true), Form("＄{", "}", isDistinct: true),
        Form("$｛", "｝", isDistinct: true), Form("＄｛", "｝", isDistinct: true), Form("$(", ")"), Form("#{", "}"),
        Form("%{", "}"), Form("{", "}"), Form("$", ""),
    ]
    private static let firstBytes = Set(forms.map { $0.open[0] })

    /// All in a template, in order.
    ///
    /// - Parameter outputs: the names that the rule selects.
    package static func all(in text: [UInt8], outputs: Set<String>) -> [LookalikePlaceholder] {
        var found: [LookalikePlaceholder] = []
        var rest = text[...]
        while let start = rest.firstIndex(where: firstBytes.contains) {
            rest = text[start...]
            if rest.starts(with: "${".utf8) {
                rest = rest.drop { $0 != UInt8(ascii: "}") }
            } else if let match = forms.lazy.compactMap({ Self.match($0, text[start...], outputs) }).first {
                found.append(match)
                rest = text[match.span.upperBound...]
            } else {
                rest = rest.dropFirst()
            }
        }
        return found
    }

    private static func match(_ form: Form, _ text: ArraySlice<UInt8>, _ outputs: Set<String>) -> LookalikePlaceholder?
    {
        guard text.starts(with: form.open) else { return nil }
        let name = text.dropFirst(form.open.count).prefix(while: Template.isPathByte)
        let after = text[name.endIndex...]
        guard !name.isEmpty, after.starts(with: form.close) else { return nil }
        // `"$id":` is a key of JSON, `$id:` a variable of GraphQL.
        if form.close.isEmpty, after.starts(with: ":".utf8) || after.starts(with: "\":".utf8) { return nil }
        let keys = String(decoding: name, as: UTF8.self).split(separator: ".").map(String.init)
        guard let first = keys.first, form.isDistinct || outputs.contains(first) else { return nil }
        return LookalikePlaceholder(
            path: keys.joined(separator: "."), span: text.startIndex..<name.endIndex + form.close.count)
    }
}
