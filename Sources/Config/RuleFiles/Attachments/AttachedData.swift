import Buffers
import Compression
package import ConfigSchema
import JSONTree
import RowQueue

/// Carries the files of a table or a schema as further rule files, so that they are replicated, versioned and exported with
/// the rules. Each part is below the cluster's limit for a file. [ADR-0040]
///
///     x-table-data: {table: devices, part: 1, size: 4096, hash: "9f…", data: "<zlib, Base64>"}
///     x-schema-data: {schema: vehicle, part: 1, size: 512, hash: "3c…", data: "<zlib, Base64>"}
///
/// A table's data is its file, and a schema's is a ``SchemaBundle``.
package enum AttachedData {
    private static let kinds: [ResourceKind] = [.table, .schema]
    /// Compressed, and before Base64.
    private static let partBytes = 720 * 1024

    private static func root(of kind: ResourceKind) -> String { "x-\(kind.rawValue)-data" }

    /// The id of the table or schema that a root of a rule file is a part of; nil for other roots.
    static func owner(of entry: YAMLEntry) -> String? {
        kinds.first { root(of: $0) == entry.name }.map { $0.id(entry.value[$0.rawValue]?.text ?? "") }
    }

    package static func isPart(_ source: SourceFile) -> Bool {
        kinds.contains { source.bytes.starts(with: "\(root(of: $0)):".utf8) }
    }

    /// The names of the sources that are parts of the chosen objects.
    /// - Parameter isChosen: gets an id such as `table:devices`.
    package static func parts(in sources: [SourceFile], of isChosen: (String) -> Bool) -> Set<String> {
        let attached = RuleDocuments(sources.filter(isPart)).attachedData
        return Set(attached.filter { isChosen($0.key) }.values.joined().map(\.source.name))
    }

    /// The names of the parts whose table or schema no source defines.
    package static func orphans(in sources: [SourceFile]) -> Set<String> {
        let defined = RuleDocuments(sources.filter { !isPart($0) }).definitions
        return parts(in: sources) { !defined.contains($0) }
    }

    /// Reads the attachment. If that fails, the one part has the reason.
    static func parts(of attachment: Attachment) -> [SourceFile] {
        let (kind, name) = (attachment.kind, attachment.owner.name)
        func part(_ number: Int, _ members: String) -> SourceFile {
            SourceFile(
                name: "\(attachment.partPrefix)\(name).\(number)",
                text: "\(root(of: kind)): {\(kind.rawValue): \"\(name)\", part: \(number), \(members)}\n")
        }
        func failure(_ reason: String) -> [SourceFile] { [part(1, "error: \(JSONValue.string(reason).text)")] }
        let bytes: [UInt8]
        do throws(TextFailure) { bytes = try attachment.read().get() } catch { return failure(error.reason) }
        guard let packed = ZlibStream.compressed(bytes, as: .zlib) else { return failure("zlib failed") }
        let head = "size: \(bytes.count), hash: \"\(fingerprint(of: bytes))\""
        return stride(from: 0, to: packed.count, by: partBytes).enumerated().map { index, start in
            let data = Base64.encode(Array(packed[start..<min(start + partBytes, packed.count)]))
            return part(index + 1, "\(head), data: \"\(data)\"")
        }
    }

    /// Equal on all nodes that have the same files.
    static func fingerprint(_ parts: [YAMLNode]) -> String { parts.first?["hash"]?.text ?? "" }

    static func fingerprint(of bytes: [UInt8]) -> String { String(bytes.withUnsafeBytes { stableHash($0) }, radix: 16) }

    /// The attached bytes.
    /// - Parameter parts: at least one.
    static func contents(_ parts: [YAMLNode], of kind: ResourceKind) throws(TextFailure) -> [UInt8] {
        if let reason = parts.first?["error"]?.text { throw TextFailure(line: 0, reason) }
        func number(_ node: YAMLNode?) -> Int { node?.text.flatMap { Int($0) } ?? 0 }
        let packed = parts.sorted { number($0["part"]) < number($1["part"]) }
            .flatMap { Base64.decode(($0["data"]?.text ?? "").utf8) ?? [] }
        let limit = min(max(1, number(parts.first?["size"])), FileReading.standardLimit)
        guard let contents = ZlibStream.expanded(packed, from: .zlib, limit: limit),
            fingerprint(of: contents) == fingerprint(parts)
        else { throw TextFailure(line: 0, "its copy under \(root(of: kind)) is incomplete or damaged") }
        return contents
    }
}
