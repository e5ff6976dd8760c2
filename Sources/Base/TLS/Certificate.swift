import CSSL

/// An X.509 certificate. `@unchecked Sendable`: it owns one reference to an `X509`, which is never modified.
package final class Certificate: @unchecked Sendable {
    private static let maxSubjectSize = 256

    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_free(pointer) }

    package var hasExpired: Bool { X509_cmp_current_time(X509_get0_notAfter(pointer)) <= 0 }

    /// Whether it names itself as its issuer, as a root authority does.
    package var isRoot: Bool { X509_get_extension_flags(pointer) & UInt32(EXFLAG_SS) != 0 }

    /// For the log output: `CN=meter 7,O=Example`, cut to 256 bytes.
    package var subject: String {
        guard let bio = BIO_new(BIO_s_mem()) else { return "" }
        defer { BIO_free(bio) }
        guard sluice_x509_print_name(bio, X509_get_subject_name(pointer)) > 0 else { return "" }
        var bytes = [UInt8](repeating: 0, count: Self.maxSubjectSize)
        let count = BIO_read(bio, &bytes, Int32(Self.maxSubjectSize))
        return String(decoding: bytes.prefix(Int(max(0, count))), as: UTF8.self)
    }

    /// Bytes of the encoded subject.
    var subjectSize: Int { Int(i2d_X509_NAME(X509_get_subject_name(pointer), nil)) }

    package func der() throws(TLSError) -> [UInt8] {
        let count = Int(i2d_X509(pointer, nil))
        guard count > 0 else { throw .fromLibrary("a certificate cannot be encoded") }
        return [UInt8](unsafeUninitializedCapacity: count) { buffer, written in
            var position = buffer.baseAddress
            written = max(0, Int(i2d_X509(pointer, &position)))
        }
    }

    /// Its issuer, that one's issuer and so on, as far as `candidates` has them. Expired issuers are the last choice.
    package func issuers(among candidates: [Certificate]) -> [Certificate] {
        var chain = [self]
        while let last = chain.last, !last.isRoot {
            let found = candidates.filter { last.isIssued(by: $0) && !chain.contains($0) }
            guard let issuer = found.first(where: { !$0.hasExpired }) ?? found.first else { break }
            chain.append(issuer)
        }
        return Array(chain.dropFirst())
    }

    func isIssued(by issuer: Certificate) -> Bool {
        defer { ERR_clear_error() }
        return X509_check_issued(issuer.pointer, pointer) == X509_V_OK
            && X509_verify(pointer, X509_get0_pubkey(issuer.pointer)) == 1
    }
}

extension Certificate: Equatable {
    package static func == (a: Certificate, b: Certificate) -> Bool { X509_cmp(a.pointer, b.pointer) == 0 }
}
