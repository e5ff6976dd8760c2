import Buffers

/// A bucket. Each call blocks. An error is one object's, unless it ``ArchiveError/concernsBucket``.
package protocol ObjectStorage: AnyObject {
    /// Stores a file, unless an object has its key.
    /// - Returns: whether the object that has the key afterwards has that content.
    func create(_ key: String, _ content: ObjectContent) throws(ArchiveError) -> Bool
    /// - Parameter range: not empty, and within the object.
    func read(_ key: String, _ range: Range<Int>) throws(ArchiveError) -> [UInt8]
    /// A page of the objects after a key, in the order of their keys. It may be empty although more follow.
    /// - Parameter token: of the previous page.
    /// - Returns: the token for the next page; nil after the last.
    func list(prefix: String, after key: String, token: String?) throws(ArchiveError) -> (
        objects: [(key: String, size: Int)], next: String?
    )
}

/// A finished file in a bucket. Confined to one thread.
final class RemoteObject: ByteSource {
    /// Adjacent frames are fetched in one request of up to this size.
    private static let maxJoinedBytes = 1 << 20

    let path: String
    private let key: String
    private let bytes: Int
    private let storage: any ObjectStorage
    private var fetched: (offset: Int, bytes: [UInt8]) = (0, [])
    private var joined: [Range<Int>] = []
    private(set) var fetchedBytes = 0

    init(_ entry: FileEntry, in target: UploadTarget, storage: any ObjectStorage) {
        path = target.location(of: entry.name)
        key = target.key(of: entry.name)
        bytes = entry.bytes
        self.storage = storage
    }

    var isRemote: Bool { true }

    func size() -> Int { bytes }
    func identity(isFinished: Bool) -> [Int] { [bytes] }

    /// - Parameter frames: those that will probably be read, in the file's order.
    func expect(_ frames: [Frame]) {
        joined = []
        for frame in frames {
            if let last = joined.last, last.upperBound == frame.offset, last.count + frame.size <= Self.maxJoinedBytes {
                joined[joined.count - 1] = last.lowerBound..<frame.offset + frame.size
            } else {
                joined.append(frame.offset..<frame.offset + frame.size)
            }
        }
    }

    func read(_ count: Int, at offset: Int, into output: OutputBuffer) throws(ArchiveError) {
        output.removeAll()
        let wanted = (offset..<offset + count).clamped(to: 0..<bytes)
        guard !wanted.isEmpty else { return }
        if !(fetched.offset..<fetched.offset + fetched.bytes.count).contains(wanted) {
            let range = joined.first { $0.contains(wanted) } ?? wanted
            fetched = (range.lowerBound, try storage.read(key, range))
            fetchedBytes += range.count
        }
        fetched.bytes[(wanted.lowerBound - fetched.offset)...].prefix(wanted.count).withUnsafeBytes {
            output.append($0)
        }
    }
}
