package import ConfigSchema

/// A file that the import reads.
package struct InputFile {
    package let path: String
    package let bytes: [UInt8]

    package init(path: String, bytes: [UInt8]) {
        self.path = path
        self.bytes = bytes
    }

    package init(reading path: String) throws {
        self.path = path
        do throws(FileReading.Failure) {
            bytes = try FileReading.contents(ofFile: path, limit: InputBudget.maxArchiveBytes)
        } catch {
            throw ImportFailure(
                .missingInput, "the file cannot be read: \(error)",
                hint: "specify files such as emqx.conf, cluster.hocon and acl.conf, or an export of at most 256 MiB",
                file: path)
        }
    }

    package var name: String { path.split(separator: "/").last.map(String.init) ?? path }

    /// With its last slash; empty for the working directory.
    package var folder: String { path.lastIndex(of: "/").map { String(path[...$0]) } ?? "" }

    /// The content in UTF-8. Windows PowerShell redirects output as UTF-16 with a byte order mark.
    package func text() throws -> SourceFile {
        guard bytes.count <= InputBudget.maxFileBytes else {
            throw ImportFailure(.inputLimit, "the file is larger than 16 MiB", hint: "split it", file: path)
        }
        let isLittleEndian = bytes.starts(with: [0xFF, 0xFE])
        guard isLittleEndian || bytes.starts(with: [0xFE, 0xFF]) else { return SourceFile(name: path, bytes: bytes) }
        let units = stride(from: 1, to: bytes.count, by: 2).map { index in
            let unit = UInt16(bytes[index - 1]) << 8 | UInt16(bytes[index])
            return isLittleEndian ? unit.byteSwapped : unit
        }
        guard bytes.count.isMultiple(of: 2), let text = String(validating: units, as: UTF16.self) else {
            throw ImportFailure(.malformedInput, "the file is invalid UTF-16", hint: "save it as UTF-8", file: path)
        }
        return SourceFile(name: path, text: text)
    }
}
