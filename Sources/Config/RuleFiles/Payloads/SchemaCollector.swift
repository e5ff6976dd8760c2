import ConfigSchema
import Glibc
import RuleEngine

/// Reads a schema's file, and follows its imports or `$ref`s. Blocks on the file system.
///
/// A file that is not found is left out: the compiler then reports it at the place that names it.
struct SchemaCollector {
    private typealias File = SchemaBundle.File

    private let language: SchemaFields.Language
    private let ruleFile: String
    /// The schema's own file; empty for an inline source.
    private var mainPath = ""
    private var bundle = SchemaBundle()
    /// By path, all that has been looked for; nil where there is no file.
    private var contents: [String: [UInt8]?] = [:]
    private var bytesLeft = SchemaBundle.maxBytes
    private var missing: Set<String> = []

    /// Nil for a schema that needs no file, or that has an invalid type.
    static func attachment(of entry: YAMLEntry) -> Attachment? {
        guard let language = SchemaFields.Language(rawValue: entry.value["type"]?.text?.lowercased() ?? "") else {
            return nil
        }
        let ruleFile = entry.key.source.name
        var collector = SchemaCollector(language: language, ruleFile: ruleFile)
        let result = Result { () throws(TextFailure) in try collector.collect(entry) }
        guard !collector.contents.isEmpty || (try? result.get()) == nil else { return nil }
        let paths = collector.contents.keys.sorted().map { AttachedPath.resolved($0, beside: ruleFile) }
        return Attachment(kind: .schema, owner: entry, partPrefix: ruleFile + "#schema.", paths: paths) { result }
    }

    private mutating func collect(_ entry: YAMLEntry) throws(TextFailure) -> [UInt8] {
        if let file = entry.value["file"], !file.isNull, let written = file.text, !written.isEmpty {
            mainPath = AttachedPath.normalized(written)
            guard let bytes = try read(mainPath) else { throw unreadable(mainPath, String(cString: strerror(ENOENT))) }
            let name = language == .protobuf ? mainPath : String(mainPath.split(separator: "/").last ?? "")
            bundle.files = [File(name: name, path: mainPath, bytes: bytes)]
        } else if let source = entry.value["source"] {
            try follow(SchemaText(inline: source), name: "", path: "")
        }
        var next = 0
        while next < bundle.files.count {
            let file = bundle.files[next]
            next += 1
            // The loader reports a file that does not parse.
            guard let text = try? SchemaText(SourceFile(name: file.path, bytes: file.bytes), language) else { continue }
            try follow(text, name: file.name, path: file.path)
        }
        // A file counts once for each of its names.
        guard bundle.files.reduce(0, { $0 + $1.bytes.count }) <= SchemaBundle.maxBytes else { throw tooLarge }
        return bundle.encoded
    }

    /// Adds the files that one text names.
    private mutating func follow(_ text: SchemaText, name: String, path: String) throws(TextFailure) {
        switch language {
        case .protobuf:
            for imported in ProtoCompiler.imports(of: text.bytes) {
                try add(imported, firstOf: places(of: imported, importedBy: path))
            }
        case .json:
            for reference in JSONSchemaValidator.referencedFiles(in: text.bytes) {
                try add(Self.path(reference, beside: name), firstOf: [Self.path(reference, beside: path)])
            }
        }
    }

    private static func path(_ path: String, beside file: String) -> String {
        AttachedPath.normalized(AttachedPath.resolved(path, beside: file))
    }

    /// Beside the importing file, then from the schema's folder and its parents, then from the rule file's folder.
    private func places(of imported: String, importedBy importer: String) -> [String] {
        var anchors = [importer]
        var anchor = mainPath[...]
        while let slash = anchor.lastIndex(of: "/"), slash != anchor.startIndex, !anchor.hasSuffix("/..") {
            anchors.append(String(anchor))
            anchor = anchor[..<slash]
        }
        return (anchors + [""]).map { Self.path(imported, beside: $0) }.filter { $0 != importer }
    }

    private mutating func add(_ name: String, firstOf paths: [String]) throws(TextFailure) {
        let known = bundle.files.first { $0.name == name }
        guard known != nil || missing.contains(name) || bundle.files.count + missing.count < SchemaBundle.maxFiles
        else { throw TextFailure(line: 0, "it needs more than \(SchemaBundle.maxFiles) files") }
        for path in paths where !name.utf8.contains(0) {
            guard let bytes = try read(path) else { continue }
            if let known {
                guard known.path != path else { return }
                throw TextFailure(
                    line: 0, "\"\(name)\" means both \(known.path) and \(path); import each by a longer path")
            }
            // Under a second name, a .proto file would define its messages twice.
            let first = language == .protobuf ? bundle.files.first { $0.path == path } : nil
            let alias = first.map { Array("syntax = \"proto3\"; import public \(jsonQuoted($0.name));\n".utf8) }
            return bundle.files.append(File(name: name, path: path, bytes: alias ?? bytes))
        }
        if known == nil { missing.insert(name) }
    }

    /// - Returns: nil if there is no such file.
    private mutating func read(_ path: String) throws(TextFailure) -> [UInt8]? {
        if let known = contents[path] { return known }
        contents.updateValue(nil, forKey: path)
        guard !path.utf8.contains(0) else { return nil }
        let saved: [UInt8]
        do throws(FileReading.Failure) {
            saved = try FileReading.contents(ofFile: AttachedPath.resolved(path, beside: ruleFile), limit: bytesLeft)
        } catch {
            if error.code == ENOENT || error.code == ENOTDIR { return nil }
            throw error.code == EFBIG ? tooLarge : unreadable(path, error.description)
        }
        var bytes = saved
        do { bytes = try TextFile(saved).bytes } catch {
            // The compiler reads a .proto file as bytes, so that its comments may have any encoding, as in protoc.
            guard language == .protobuf, !saved.contains(0) else { throw unreadable(path, error.description) }
        }
        guard bytes.count <= bytesLeft else { throw tooLarge }
        bytesLeft -= bytes.count
        contents[path] = bytes
        return bytes
    }

    private var tooLarge: TextFailure {
        TextFailure(line: 0, "its files have more than \(SchemaBundle.maxBytes >> 20) MiB together")
    }

    private func unreadable(_ path: String, _ reason: String) -> TextFailure {
        TextFailure(line: 0, "its file \(AttachedPath.resolved(path, beside: ruleFile)) cannot be read: \(reason)")
    }
}
