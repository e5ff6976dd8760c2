internal import Buffers
internal import Glibc

/// Replaces a rotated file with its compressed form.
///
/// The steps are: write a hidden temporary file, sync it, rename it, sync the directory, delete the plain file. A crash
/// at any point leaves the plain file or a complete compressed one. The compressed file gets the plain file's
/// modification time, which retention counts from and which identifies the pair if a crash has left both.
struct FileCompressor {
    let format: FileCompression
    /// Polled between chunks; a cancelled compression leaves the plain file.
    let isCancelled: () -> Bool

    private static let chunkSize = 128 * 1024
    private static let temporarySuffix = ".tmp"

    /// The file that a temporary file of this name is made from.
    static func plainName(ofTemporary name: String) -> String? {
        guard name.hasPrefix("."), name.hasSuffix(temporarySuffix) else { return nil }
        return String(name.dropFirst().dropLast(temporarySuffix.count))
    }

    func compress(_ file: StoredFile, below base: OpenDirectory) throws(FileError) {
        try file.withLock(below: base) { directory, source throws(FileError) in
            if try !hasCompressedCopy(file, in: directory) {
                guard try writeCompressedCopy(of: file, from: source, in: directory) else { return }
            }
            guard fsync(directory.descriptor) == 0 else { throw FileError("cannot sync the directory of \(file.path)") }
            try directory.delete(file.name)
        }
    }

    private func hasCompressedCopy(_ file: StoredFile, in directory: OpenDirectory) throws(FileError) -> Bool {
        for suffix in FileCompression.suffixes {
            guard let copy = try directory.status(of: file.name + suffix) else { continue }
            guard copy.st_mode & S_IFMT == S_IFREG, copy.modified == file.status.modified else {
                throw FileError(text: "\(file.path + suffix) exists and is not a copy of \(file.path)", number: EEXIST)
            }
            return true
        }
        return false
    }

    /// - Returns: false if it was cancelled, or `retention.max_files` has deleted the file meanwhile.
    private func writeCompressedCopy(
        of file: StoredFile, from source: Int32, in directory: OpenDirectory
    ) throws(FileError) -> Bool {
        let temporary = "." + file.name + Self.temporarySuffix
        try directory.delete(temporary)
        let target = openat(
            directory.descriptor, temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, file.status.st_mode & 0o666)
        guard target >= 0 else { throw FileError("cannot create \(temporary)") }
        defer { close(target) }
        do throws(FileError) {
            // The lock tells other sinks that this is no leftover.
            guard flock(target, LOCK_EX | LOCK_NB) == 0 else { throw FileError("cannot lock \(temporary)") }
            if try encode(file, from: source, to: target), try directory.status(of: file.name) != nil {
                guard futimens(target, [file.status.st_atim, file.status.st_mtim]) == 0, fsync(target) == 0,
                    FileRotation.renameNew(temporary, to: file.name + format.suffix, in: directory.descriptor)
                else { throw FileError("cannot finish \(file.path + format.suffix)") }
                return true
            }
        } catch {
            try directory.delete(temporary)
            throw error
        }
        try directory.delete(temporary)
        return false
    }

    /// - Returns: false if it was cancelled.
    private func encode(_ file: StoredFile, from source: Int32, to target: Int32) throws(FileError) -> Bool {
        let encoder = try StreamEncoder(format)
        let input = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.chunkSize, alignment: 8)
        let output = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.chunkSize, alignment: 8)
        defer {
            input.deallocate()
            output.deallocate()
        }
        while !isCancelled() {
            let count = read(source, input.baseAddress, input.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw FileError("cannot read \(file.path)") }
            var position = 0
            while position < count || count == 0 {
                let step = try encoder.encode(
                    Bytes(rebasing: input[position..<count]), into: output, isLast: count == 0)
                guard WholeFile.write(Bytes(rebasing: output[..<step.written]), to: target) else {
                    throw FileError("cannot write \(file.path + format.suffix)")
                }
                if step.isFinished { return true }
                position += step.read
            }
        }
        return false
    }
}
