import CSSL
import ConfigSchema
import TLS

/// Owns one object of OpenSSL.
final class Owned {
    let pointer: OpaquePointer
    private let release: (OpaquePointer?) -> Void

    /// - Throws: if OpenSSL has returned no object.
    init(_ pointer: OpaquePointer?, _ release: @escaping (OpaquePointer?) -> Void) throws {
        guard let pointer else { throw OpenSSL.failure() }
        self.pointer = pointer
        self.release = release
    }

    convenience init(_ certificate: Certificate) throws {
        let parsed = try certificate.der().withUnsafeBufferPointer { der in
            var position = der.baseAddress
            return d2i_X509(nil, &position, der.count)
        }
        try self.init(parsed, X509_free)
    }

    deinit { release(pointer) }
}

enum OpenSSL {
    /// No certificate or key comes near this.
    private static let maxFileSize = 1 << 20

    static func require(_ succeeded: Bool) throws { if !succeeded { throw failure() } }

    static func failure() -> SetupError {
        defer { ERR_clear_error() }
        let reason = ERR_reason_error_string(ERR_peek_error()).map { String(cString: $0) }
        return SetupError("OpenSSL cannot process a certificate: \(reason ?? "it gives no reason").")
    }

    static func read(_ path: String) throws -> [UInt8] {
        do { return try FileReading.contents(ofFile: path, limit: maxFileSize) } catch {
            throw SetupError.system("read", path, code: error.code)
        }
    }

    /// - Returns: nil unless the bytes have a key in PEM that needs no password.
    static func privateKey(_ pem: [UInt8]) -> Owned? {
        pem.withUnsafeBytes { bytes in
            let bio = BIO_new_mem_buf(bytes.baseAddress, Int32(bytes.count))
            defer { BIO_free(bio) }
            return try? Owned(
                bio.flatMap { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in -1 }, nil) }, EVP_PKEY_free)
        }
    }

    static func pem(certificate: Owned) throws -> [UInt8] {
        try written(certificate) { PEM_write_bio_X509($0, certificate.pointer) }
    }

    static func pem(key: Owned) throws -> [UInt8] {
        try written(key) { PEM_write_bio_PrivateKey($0, key.pointer, nil, nil, 0, nil, nil) }
    }

    private static func written(_ object: Owned, _ write: (OpaquePointer) -> Int32) throws -> [UInt8] {
        guard let bio = BIO_new(BIO_s_mem()) else { throw failure() }
        defer {
            BIO_free(bio)
            withExtendedLifetime(object) {}
        }
        try require(write(bio) == 1)
        let count = BIO_ctrl_pending(bio)
        var bytes = [UInt8](repeating: 0, count: count)
        try require(BIO_read(bio, &bytes, Int32(count)) == count)
        return bytes
    }
}

/// A certificate with its chain, and its key, in PEM.
struct KeyPair {
    let certificates: [UInt8]
    let key: [UInt8]
    /// When the first of the certificates expires, in seconds since 1970.
    let end: Int64
}
