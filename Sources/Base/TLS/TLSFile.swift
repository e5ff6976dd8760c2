import CSSL
import Glibc

/// The contents of a file of certificates, keys or revocation lists.
package struct TLSFile {
    /// The largest public revocation lists stay below this.
    private static let maxSize = 64 << 20

    let path: String
    private var bytes: [UInt8]

    /// - Parameter path: names the contents in errors.
    package init(bytes: [UInt8], path: String) {
        Self.startLibrary()
        self.bytes = bytes
        self.path = path
    }

    /// Blocks on the file.
    package init(_ path: String) throws(TLSError) {
        self.init(bytes: [], path: path)
        guard let file = fopen(path, "re") else { throw problem(String(cString: strerror(errno))) }
        defer { fclose(file) }
        var chunk = [UInt8](repeating: 0, count: 65_536)
        while case let count = fread(&chunk, 1, 65_536, file), count > 0 {
            bytes += chunk[..<count]
            guard bytes.count <= Self.maxSize else { throw problem("it is larger than 64 MB") }
        }
        guard ferror(file) == 0 else { throw problem("it cannot be read") }
    }

    /// Precedes the first use of OpenSSL. Other threads may still use the library when the process exits.
    static func startLibrary() { OPENSSL_init_ssl(UInt64(OPENSSL_INIT_NO_ATEXIT), nil) }

    package func problem(_ text: String) -> TLSError { TLSError("\(path): \(text)") }
    private func libraryProblem(_ text: String) -> TLSError { .fromLibrary("\(path): \(text)") }

    /// - Returns: at least one certificate.
    package func certificates() throws(TLSError) -> [Certificate] {
        let all = try readPEM { PEM_read_bio_X509($0, nil, { _, _, _, _ in -1 }, nil).map { Certificate(owning: $0) } }
        guard !all.isEmpty else { throw problem("it contains no certificate") }
        return all
    }

    /// Reads PEM or DER.
    package func revocationLists() throws(TLSError) -> [RevocationList] {
        // DER begins with the tag of a sequence.
        guard bytes.first == 0x30 else {
            return try readPEM {
                PEM_read_bio_X509_CRL($0, nil, { _, _, _, _ in -1 }, nil).map { RevocationList(owning: $0) }
            }
        }
        guard let list = withBIO({ d2i_X509_CRL_bio($0, nil) }) else { throw libraryProblem("it is malformed") }
        return [RevocationList(owning: list)]
    }

    func privateKey(password: String?) throws(TLSError) -> PrivateKey {
        // Without a callback OpenSSL takes the last argument as the password. Given none, it would prompt for one.
        let key = (password ?? "").withCString { password in
            withBIO { PEM_read_bio_PrivateKey($0, nil, nil, UnsafeMutableRawPointer(mutating: password)) }
        }
        guard let key else { throw libraryProblem("it contains no private key, or the password is wrong") }
        return PrivateKey(owning: key)
    }

    private func readPEM<Item>(_ next: (OpaquePointer) -> Item?) throws(TLSError) -> [Item] {
        ERR_clear_error()
        let items = withBIO { bio -> [Item]? in
            var items: [Item] = []
            while let item = next(bio) { items.append(item) }
            return items
        }
        guard let items, bytes.isEmpty || sluice_pem_is_at_end() == 1 else { throw libraryProblem("it is malformed") }
        ERR_clear_error()
        return items
    }

    private func withBIO<Result>(_ body: (OpaquePointer) -> Result?) -> Result? {
        bytes.withUnsafeBytes { bytes in
            guard let bio = BIO_new_mem_buf(bytes.baseAddress, Int32(bytes.count)) else { return nil }
            defer { BIO_free(bio) }
            return body(bio)
        }
    }
}
