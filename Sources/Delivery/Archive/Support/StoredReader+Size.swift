import Buffers

extension StoredReader {
    /// A size or a count in the archive's formats: 4 bytes, big-endian.
    mutating func size() -> Int { Int(bigEndian(UInt32.self)) }
}
