import ConfigSchema

/// What is reported about an entry of a rule folder that is not read.
enum SkippedFile {
    /// Suffixes that people, editors and package managers add to keep a file from being read.
    private static let deliberateSuffixes = [
        "bak", "backup", "old", "orig", "save", "swp", "tmp", "new", "off", "disabled", "example", "sample", "dist",
        "dpkg-", "ucf-", "rpm",
    ]

    /// A warning for a name that looks like a slip (`a.yaml.txt`, `a.ymal`), a note for a backup (`a.yaml.bak`).
    ///
    /// - Parameter namesAll: whether any other file gets a note too.
    static func file(_ path: String, name: String, namesAll: Bool) -> ConfigProblem? {
        if EMQXFormat.isHOCON(name: name) {
            return problem(path, "the file is skipped: rule files are YAML, not HOCON", .warning, EMQXFormat.importHint)
        }
        let suffixes = name.lowercased().split(separator: ".").dropFirst().map(String.init)
        let hasExtension = suffixes.contains { suffix in RuleFileFinder.extensions.contains { suffix.hasPrefix($0) } }
        let isMisspelt = suffixes.last.map { $0 != "xml" && didYouMean($0, RuleFileFinder.extensions) != nil } ?? false
        guard hasExtension || isMisspelt || namesAll else { return nil }
        let isDeliberate =
            name.hasSuffix("~") || name.hasSuffix("#")
            || deliberateSuffixes.contains { suffixes.last?.hasPrefix($0) == true }
        return problem(
            path, "the file is skipped: its name does not end in .yaml, .yml or .json",
            (hasExtension || isMisspelt) && !isDeliberate ? .warning : .info, "rename it if it holds rules")
    }

    /// A note for a subfolder that has rule files.
    static func folder(_ path: String) -> ConfigProblem {
        problem(
            path, "the rule files in this subfolder are skipped", .info,
            "move them up, or add the subfolder as a rule path too")
    }

    /// A note for a JSON Schema that no rule file names; nil for any other file.
    static func schema(_ source: SourceFile) -> ConfigProblem? {
        let keywords = [
            "$schema", "$id", "$ref", "$defs", "definitions", "type", "properties", "allOf", "anyOf", "oneOf",
        ]
        guard source.bytes.count <= SchemaBundle.maxBytes, keywords.contains(where: source.mentions) else { return nil }
        let keys = Set(YAMLParser.parse(source).documents.flatMap { $0.entries ?? [] }.map(\.name))
        guard !keys.isDisjoint(with: keywords), keys.subtracting(["version"]).isDisjoint(with: RuleDocuments.roots)
        else { return nil }
        return problem(
            source.name, "the file is skipped: it is a JSON Schema that no rule file names", .info,
            "add it under schema_registry.schemas")
    }

    private static func problem(
        _ path: String, _ message: String, _ severity: ConfigProblem.Severity, _ hint: String
    ) -> ConfigProblem {
        ConfigProblem(
            .skippedFile, message, severity: severity, hint: hint, in: SourceFile(name: path, bytes: []),
            at: SourcePosition(line: 1, column: 1))
    }
}
