import Buffers
import Glibc

/// A file or an object that is read by ranges.
protocol ByteSource: AnyObject {
    var path: String { get }
    var isRemote: Bool { get }
    func size() throws(ArchiveError) -> Int
    /// Changes when the content is replaced; of a finished file, also when it is changed.
    func identity(isFinished: Bool) throws(ArchiveError) -> [Int]
    /// Replaces the output with that part; with less at the end.
    func read(_ count: Int, at offset: Int, into output: OutputBuffer) throws(ArchiveError)
}

extension FileHandle: ByteSource {
    var isRemote: Bool { false }

    func size() throws(ArchiveError) -> Int { try status().st_size }

    func identity(isFinished: Bool) throws(ArchiveError) -> [Int] {
        let status = try status()
        return [Int(truncatingIfNeeded: status.st_ino)]
            + (isFinished ? [status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec] : [])
    }
}
