import CZlib
import ConfigSchema
import EMQXSyntax

/// The `.tar.gz` of `emqx ctl data export`: `cluster.hocon`, `META.hocon` and Mnesia tables in one folder.
/// It is read as a stream, and nothing is unpacked to disk.
struct ExportArchive {
    let configuration: InputFile
    private(set) var version: EMQXVersion?
    /// By member name, the tables of users, access rules and administrators.
    private(set) var tables: [String: MnesiaTable] = [:]
    /// The other members, without the top folder and without empty tables.
    private(set) var others: [String] = []

    private static let blockSize = 512
    private static let maxMembers = 10_000
    /// A larger table has rows.
    private static let maxEmptyTableBytes = 64 << 10

    static func isOne(_ file: InputFile) -> Bool { file.bytes.starts(with: [0x1F, 0x8B]) }

    init(_ file: InputFile) throws {
        let stream = try GzipStream(file)
        var found: InputFile?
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
                return MnesiaTable(file: member, object: "\(file.name): \(name)")
            }
            if isFile, name == "cluster.hocon", found == nil {
                guard size <= InputBudget.maxFileBytes else {
                    throw stream.failure(.inputLimit, "cluster.hocon is larger than 16 MiB")
                }
                found = InputFile(path: "\(file.path)/cluster.hocon", bytes: try stream.read(size))
            } else if isFile, name == "META.hocon", size <= Self.maxEmptyTableBytes {
                let text = String(decoding: try stream.read(size), as: UTF8.self)
                version = text.firstMatch(of: /version"?\s*[=:]\s*"?([^"\s,}]+)/).flatMap { EMQXVersion($0.1) }
            } else if isFile, [MnesiaTable.users, MnesiaTable.accessRules, MnesiaTable.administrators].contains(name) {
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
    }
}

private final class GzipStream {
    private static let maxBytes = 4 << 30
    private static let chunkSize = 1 << 16

    private let file: InputFile
    /// zlib keeps this address.
    private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
    private var isFinished = false

    init(_ file: InputFile) throws {
        self.file = file
        stream.initialize(to: z_stream())
        guard sluice_inflate_init(stream, 16 + MAX_WBITS) == Z_OK else {
            throw failure(.inputLimit, "there is not enough memory to expand the archive")
        }
    }

    deinit {
        inflateEnd(stream)
        stream.deallocate()
    }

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
        var output = [UInt8](repeating: 0, count: count)
        let status = file.bytes.withUnsafeBufferPointer { input in
            output.withUnsafeMutableBufferPointer { output in
                let consumed = Int(stream.pointee.total_in)
                stream.pointee.next_in = UnsafeMutablePointer(mutating: input.baseAddress?.advanced(by: consumed))
                stream.pointee.avail_in = UInt32(input.count - consumed)
                stream.pointee.next_out = output.baseAddress
                stream.pointee.avail_out = UInt32(count)
                return inflate(stream, Z_NO_FLUSH)
            }
        }
        isFinished = status == Z_STREAM_END
        guard isFinished || status == Z_OK else {
            throw failure(.malformedInput, "the archive is damaged or truncated")
        }
        guard stream.pointee.total_out <= Self.maxBytes else {
            throw failure(.inputLimit, "the archive expands to more than 4 GiB")
        }
        output.removeLast(Int(stream.pointee.avail_out))
        return output
    }

    func failure(_ code: ProblemCode, _ message: String) -> ImportFailure {
        ImportFailure(
            code, message, hint: "create it with `emqx ctl data export`, or import cluster.hocon itself",
            file: file.path)
    }
}
