package import ConfigSchema

/// What rule files know of EMQX's own files, and what `sluice import emqx` needs to know of rule files.
package enum EMQXFormat {
    package static var ruleFields: FieldSet { RuleFields.all }
    package static var republishFields: FieldSet { RepublishFields.all }

    static let importHint = "convert EMQX's files with: sluice import emqx FILE --out DIR"

    static func isHOCON(name: String) -> Bool {
        [".hocon", ".conf"].contains { name.lowercased().hasSuffix($0) }
    }

    /// By its name, or because its first line that is no comment reads `key {` or `key = …`.
    static func isHOCON(_ source: SourceFile) -> Bool {
        if isHOCON(name: source.name) { return true }
        let lines = (1...source.lineCount).lazy.map { source.text(ofLine: $0).drop(while: \.isWhitespace) }
        guard let line = lines.first(where: { !$0.isEmpty && !$0.hasPrefix("#") && !$0.hasPrefix("//") }) else {
            return false
        }
        let rest = line.drop { $0.isLetter || $0.isNumber || "_.-".contains($0) }
        return rest.startIndex > line.startIndex && rest.first { $0 != " " }.map("{=".contains) == true
    }
}
