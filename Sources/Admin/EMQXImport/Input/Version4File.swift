import ConfigSchema
import EMQXSyntax

/// Recognizes the files of EMQX 4, which are not imported.
enum Version4File {
    /// No later version has a key that begins so.
    private static let prefixes =
        ["mysql", "pgsql", "redis", "mongo", "http", "jwt", "ldap", "user", "client"].map { "auth.\($0)." }
        + ["listener.tcp.", "listener.ssl.", "listener.ws.", "listener.wss.", "zone.external.", "zone.internal."]

    /// For a file that is not HOCON; nil if it has none of these keys.
    static func failure(of source: SourceFile) -> ImportFailure? {
        let line = source.bytes.split(separator: UInt8(ascii: "\n")).first { line in
            prefixes.contains { line.starts(with: $0.utf8) }
        }
        return line.map {
            ImportFailure(
                .malformedInput, "this is the format of EMQX 4, which is not imported",
                hint: "convert its settings to EMQX 5's, or write sluice.yaml yourself",
                at: Place(source: source, offset: $0.startIndex))
        }
    }
}
