import Buffers
import Cryptography

/// A file to upload, with its digests. The file must stay open while it is used.
package struct ObjectContent {
    package let descriptor: Int32
    package let size: Int
    /// In hexadecimal.
    package let sha256: String
    let md5: [UInt8]

    init(_ file: FileHandle) throws(ArchiveError) {
        let hashers = (sha256: IncrementalHash(.sha256), md5: IncrementalHash(.md5))
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        var offset = 0
        repeat {
            try file.read(1 << 20, at: offset, into: buffer)
            hashers.sha256.add(buffer.bytes)
            hashers.md5.add(buffer.bytes)
            offset += buffer.count
        } while !buffer.isEmpty
        descriptor = file.descriptor
        size = offset
        sha256 = hashers.sha256.finish().hexadecimal
        md5 = hashers.md5.finish()
    }

    /// Whether an `ETag`, in quotes of any spelling, is its MD5.
    func has(_ entityTag: String?) -> Bool { entityTag?.lowercased().utf8.firstRange(of: md5.hexadecimal.utf8) != nil }
}
