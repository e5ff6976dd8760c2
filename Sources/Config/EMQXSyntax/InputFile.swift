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

    package func text() throws -> SourceFile {
        guard bytes.count <= InputBudget.maxFileBytes else {
            throw ImportFailure(.inputLimit, "the file is larger than 16 MiB", hint: "split it", file: path)
        }
        let source = SourceFile(name: path, bytes: bytes)
        if var problem = source.encodingProblem {
            problem.code = .malformedInput
            throw ImportFailure(problem)
        }
        return source
    }
}
