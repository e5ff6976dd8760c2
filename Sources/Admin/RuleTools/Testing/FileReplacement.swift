internal import Buffers
import ConfigSchema
import Glibc

/// Puts a file in place as a whole: who reads it meanwhile sees the old one or the new one.
package enum FileReplacement {
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    /// Blocks on the file system. Keeps the file's mode and owner, and a link that leads to it. A file with any byte order
    /// mark is written as UTF-8 with a mark.
    ///
    /// - Parameter old: the text that the file must still hold; nil skips that check.
    package static func write(_ bytes: [UInt8], to path: String, replacing old: [UInt8]? = nil) throws(Failure) {
        let target = realPath(path) ?? path
        var bytes = bytes
        if let old {
            let current = FileReading.bytes(ofFile: target) ?? []
            guard SourceFile(name: path, bytes: current).bytes == old else {
                throw Failure(description: "\(path) was changed concurrently; nothing was written to it")
            }
            if current != old { bytes = TextDecoding.byteOrderMark + bytes }
        }
        var status = stat()
        let mode = stat(target, &status) == 0 ? status.st_mode & 0o7777 : nil
        if mode != nil, status.st_mode & S_IFMT != S_IFREG { return try append(bytes, target) }
        let owner = mode == nil ? nil : WholeFile.Owner(of: status)
        do throws(WholeFile.Failure) { try WholeFile.write(bytes, to: target, mode: mode, owner: owner) } catch {
            throw Failure(description: "\(path) cannot be written: \(String(cString: strerror(error.code)))")
        }
    }

    /// Pipes and devices cannot be replaced.
    private static func append(_ bytes: [UInt8], _ path: String) throws(Failure) {
        let descriptor = open(path, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure("\(path) cannot be opened") }
        defer { close(descriptor) }
        guard bytes.withUnsafeBytes({ WholeFile.write($0, to: descriptor) }) else {
            throw failure("\(path) cannot be written")
        }
    }

    private static func failure(_ text: String) -> Failure {
        Failure(description: "\(text): \(String(cString: strerror(errno)))")
    }
}
