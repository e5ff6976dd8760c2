import Buffers
import Glibc

extension Bytes {
    /// - Parameter literal: of two or more characters.
    @inline(__always)
    func equals(_ literal: StaticString) -> Bool {
        // With a constant size, the compiler needs no call.
        count == literal.utf8CodeUnitCount
            && memcmp(baseAddress.unsafelyUnwrapped, literal.utf8Start, literal.utf8CodeUnitCount) == 0
    }

    /// - Parameter literal: of two or more characters.
    @inline(__always)
    func begins(with literal: StaticString) -> Bool {
        Bytes(rebasing: prefix(literal.utf8CodeUnitCount)).equals(literal)
    }

    func equals(_ other: [UInt8]) -> Bool {
        count == other.count && other.withUnsafeBytes { compareBytes(self, $0) == 0 }
    }
}
