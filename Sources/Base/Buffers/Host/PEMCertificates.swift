import Glibc

/// Cuts PEM files into their certificates, each as its text. The TLS libraries parse them.
enum PEMCertificates {
    /// Mozilla's bundle has 220 KiB.
    private static let maxFileBytes = 16 << 20

    /// - Returns: nil, with `errno`, if the file cannot be read.
    static func read(_ path: String) -> [[UInt8]]? {
        // Opening a FIFO must not block.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 << 10)
        while bytes.count <= maxFileBytes {
            let count = Glibc.read(descriptor, &chunk, chunk.count)
            guard count > 0 else { return count == 0 ? certificates(in: bytes) : nil }
            bytes += chunk[..<count]
        }
        errno = EFBIG
        return nil
    }

    /// Reads the files that OpenSSL would: those named as by `openssl rehash`. Like OpenSSL, it skips what it cannot read.
    static func read(folder: String) -> [[UInt8]] {
        (FolderListing.names(in: folder) ?? []).filter(isHashed).flatMap { name -> [[UInt8]] in
            read("\(folder)/\(name)") ?? []
        }
    }

    /// As `5ed36f99.0`.
    private static func isHashed(_ name: String) -> Bool {
        let parts = name.split(separator: ".")
        return parts.count == 2 && parts[0].count == 8 && UInt32(parts[0], radix: 16) != nil && UInt(parts[1]) != nil
    }

    private static func certificates(in bytes: [UInt8]) -> [[UInt8]] {
        let headers = ["-----BEGIN CERTIFICATE-----", "-----BEGIN TRUSTED CERTIFICATE-----"].map { Array($0.utf8) }
        let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
        var found: [[UInt8]] = []
        var current: [UInt8] = []
        for line in bytes.dropFirst(bytes.starts(with: byteOrderMark) ? 3 : 0).split(separator: 0x0A) {
            guard !current.isEmpty || headers.contains(where: { line.starts(with: $0) }) else { continue }
            current += line
            current.append(0x0A)
            if line.starts(with: "-----END ".utf8) { found.append(exchange(&current, with: [])) }
        }
        return found
    }
}
