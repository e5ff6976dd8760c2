import Compression
import ConfigSchema
import EMQXSyntax

/// The `.tar.gz` of `emqx ctl data export`: `cluster.hocon`, `META.hocon` and Mnesia tables in one folder.
/// It is read as a stream, and nothing is unpacked to disk.
struct ExportArchive {
    let configuration: InputFile
    private(set) var version: EMQXVersion?
    /// By member name, the tables that the import converts.
    private(set) var tables: [String: MnesiaTable] = [:]
    /// The name of the node that wrote it.
    private(set) var node: String?
    /// The other members, without the top folder and without empty tables.
    private(set) var others: [String] = []

    private static let blockSize = 512
    private static let maxMembers = 10_000
    /// A larger table has rows.
    private static let maxEmptyTableBytes = 64 << 10

    static func isOne(_ file: InputFile) -> Bool { file.bytes.starts(with: [0x1F, 0x8B]) }

    init(_ file: InputFile) throws {
        let stream = GzipStream(file)
        var found: InputFile?
        var node: String?
        for count in 0... {
            let header = try stream.read(Self.blockSize)
            if header.allSatisfy({ $0 == 0 }) { break }
            func field(_ range: Range<Int>) -> String {
                String(decoding: header[range].prefix { $0 != 0 }, as: UTF8.self)
            }
            guard field(257..<262) == "ustar", let size = Int(field(124..<136).filter { $0 != " " }, radix: 8),
                size >= 0
            else { throw stream.failure(.malformedInput, "the file is not a tar archive") }
            guard count < Self.maxMembers else {
                throw stream.failure(.inputLimit, "the archive has more than 10,000 members")
            }
            let names = (field(345..<500) + "/" + field(0..<100)).split(separator: "/").filter { $0 != "." }
            let name = names.dropFirst(names.count > 1 ? 1 : 0).joined(separator: "/")
            let isFile = header[156] == UInt8(ascii: "0") || header[156] == 0
            func table() throws -> MnesiaTable {
                let member = InputFile(path: "\(file.path)/\(name)", bytes: try stream.read(size))
                let table = MnesiaTable(file: member)
                node = node ?? table.node
                return table
            }
            if isFile, name == "cluster.hocon", found == nil {
                guard size <= InputBudget.maxFileBytes else {
                    throw stream.failure(.inputLimit, "cluster.hocon is larger than 16 MiB")
                }
                found = InputFile(path: "\(file.path)/cluster.hocon", bytes: try stream.read(size))
            } else if isFile, name == "META.hocon", size <= Self.maxEmptyTableBytes {
                let text = String(decoding: try stream.read(size), as: UTF8.self)
                version = text.firstMatch(of: /version"?\s*[=:]\s*"?([^"\s,}]+)/).flatMap { EMQXVersion($0.1) }
            } else if isFile, MnesiaTable.names.contains(name) {
                guard size <= DiskLog.maxBytes else {
                    throw stream.failure(.inputLimit, "\(name) is larger than 256 MiB")
                }
                tables[name] = try table()
            } else if isFile, name.hasPrefix("mnesia/"), size <= Self.maxEmptyTableBytes {
                if try !table().isEmpty { others.append(name) }
            } else {
                if isFile { others.append(name) }
                try stream.skip(size)
            }
            try stream.skip(-size & (Self.blockSize - 1))
        }
        try stream.finish()
        guard let found else { throw stream.failure(.missingInput, "the archive has no cluster.hocon") }
        configuration = found
        self.node = node
    }
}

private final class GzipStream {
    private static let maxBytes = 4 << 30
    private static let chunkSize = 1 << 16

    private let file: InputFile
    /// Nil if zlib got no memory.
    private let stream = ZlibStream(.expand, .gzip)
    private var bytesRead = 0
    private var bytesWritten = 0
    private var isFinished = false

    init(_ file: InputFile) { self.file = file }

    func read(_ count: Int) throws -> [UInt8] {
        let bytes = try expand(count)
        guard bytes.count == count else { throw failure(.malformedInput, "the archive is truncated") }
        return bytes
    }

    func skip(_ count: Int) throws {
        for done in stride(from: 0, to: count, by: Self.chunkSize) { _ = try read(min(Self.chunkSize, count - done)) }
    }

    /// Reads to the end, where zlib verifies the checksum.
    func finish() throws {
        while !isFinished { _ = try expand(Self.chunkSize) }
    }

    private func expand(_ count: Int) throws -> [UInt8] {
        guard count > 0, !isFinished else { return [] }
        guard let stream else { throw failure(.inputLimit, "there is not enough memory to expand the archive") }
        var output = [UInt8](repeating: 0, count: count)
        let step = file.bytes[bytesRead...].withUnsafeBytes { input in
            output.withUnsafeMutableBytes { stream.process(input, into: $0) }
        }
        bytesRead += step.read
        bytesWritten += step.written
        isFinished = step.isFinished
        guard step.errorCode == nil else { throw failure(.malformedInput, "the archive is damaged or truncated") }
        guard bytesWritten <= Self.maxBytes else {
            throw failure(.inputLimit, "the archive expands to more than 4 GiB")
        }
        output.removeLast(count - step.written)
        return output
    }

    func failure(_ code: ProblemCode, _ message: String) -> ImportFailure {
        ImportFailure(
            code, message, hint: "create it with `emqx ctl data export`, or import cluster.hocon itself",
            file: file.path)
    }
}
