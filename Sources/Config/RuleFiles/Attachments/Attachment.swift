import Buffers
import ConfigSchema
import Glibc

/// The files that a table or a schema needs from the disk. Loading never reads them itself, so text from the API cannot.
struct Attachment {
    let kind: ResourceKind
    let owner: YAMLEntry
    /// What the names of its parts begin with.
    let partPrefix: String
    /// Its files, and the places where one was looked for in vain.
    let paths: [String]
    let read: () -> Result<[UInt8], TextFailure>

    /// Those of the sources' tables and schemas whose data the sources do not hold already. Blocks on the file system.
    static func all(in sources: [SourceFile]) -> [Attachment] {
        guard sources.contains(where: { $0.mentions("tables") || $0.mentions("schema_registry") }) else { return [] }
        let documents = RuleDocuments(sources)
        func lackingData(_ kind: ResourceKind) -> [YAMLEntry] {
            documents[kind].filter { documents.parts(of: kind, $0.name).isEmpty }
        }
        return lackingData(.table).compactMap(table) + lackingData(.schema).compactMap(SchemaCollector.attachment)
    }

    private static func table(_ entry: YAMLEntry) -> Attachment? {
        guard let path = entry.value["file"].flatMap(AttachedPath.path) else { return nil }
        return Attachment(kind: .table, owner: entry, partPrefix: path + "#", paths: [path]) {
            do throws(FileReading.Failure) { return .success(try FileReading.contents(ofFile: path)) } catch {
                return .failure(
                    TextFailure(line: 0, error.code == EFBIG ? "it is larger than 32 MB" : error.description))
            }
        }
    }
}

/// Paths that a rule file names. Nothing here looks at the disk.
enum AttachedPath {
    /// The path that a `file` key means.
    static func path(_ file: YAMLNode) -> String? {
        guard let text = file.text, !file.isNull else { return nil }
        return resolved(text.hasPrefix("./") ? String(text.dropFirst(2)) : text, beside: file.source.name)
    }

    /// A path that is relative to the folder of another file.
    static func resolved(_ path: String, beside file: String) -> String {
        guard !path.hasPrefix("/"), let slash = file.lastIndex(of: "/") else { return path }
        return file[...slash] + path
    }

    /// Without `.`, and with `..` only at its start.
    static func normalized(_ path: String) -> String {
        var levels: [Substring] = []
        for level in path.split(separator: "/") where level != "." {
            if level == "..", let last = levels.last, last != ".." { levels.removeLast() } else { levels.append(level) }
        }
        return (path.hasPrefix("/") ? "/" : "") + levels.joined(separator: "/")
    }
}

extension SourceFile {
    /// A cheap test that spares parsing the file.
    func mentions(_ word: String) -> Bool {
        Array(word.utf8).withUnsafeBytes { word in bytes.withUnsafeBytes { $0.hasBytes(word) } }
    }
}
