import CSSL

/// An X.509 certificate. `@unchecked Sendable`: it owns one reference to an `X509`, which is never modified.
final class Certificate: @unchecked Sendable {
    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_free(pointer) }

    var hasExpired: Bool { X509_cmp_current_time(X509_get0_notAfter(pointer)) <= 0 }

    func der() throws(TLSError) -> [UInt8] {
        let count = Int(i2d_X509(pointer, nil))
        guard count > 0 else { throw .fromLibrary("a certificate cannot be encoded") }
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, written in
            var position = buffer.baseAddress
            written = max(0, Int(i2d_X509(pointer, &position)))
        }
    }
}
