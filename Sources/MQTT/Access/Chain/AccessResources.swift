import Buffers
package import ConfigSchema
import Cryptography
import Glibc

/// What a node gives its authenticators and authorization sources.
package struct AccessResources: Sendable {
    let users: UserStore
    let rules: BuiltInRules
    package let hashing = WorkPool(threads: 2, capacity: 32_768)
    package let databases = ConnectionPools()
    package let lines: LogThrottle
    let dataDirectory: String?

    /// The API gives certificates as PEM text, and the client libraries read files.
    package func withFiles(_ settings: ClientTLSSettings) throws(AccessFailure) -> ClientTLSSettings {
        var settings = settings
        settings.caCertificateFile = try settings.caCertificateFile.map(file)
        settings.certificateFile = try settings.certificateFile.map(file)
        settings.keyFile = try settings.keyFile.map(file)
        return settings
    }

    private func file(_ value: String) throws(AccessFailure) -> String {
        guard value.isPEM else { return value }
        guard let dataDirectory else {
            throw AccessFailure(
                "a certificate given as text cannot be stored, because there is no data directory; give its file's path"
            )
        }
        let folder = dataDirectory + "/certs"
        // If this fails, so does the write.
        mkdir(folder, 0o700)
        let path = "\(folder)/\(HashFunction.sha256.hash(value.bytes).hexadecimal).pem"
        try SecretFile.replace(path, with: value.bytes)
        return path
    }
}

extension String {
    var isPEM: Bool { contains("-----BEGIN") }
}

extension ClientTLSSettings {
    package var files: [String] {
        [caCertificateFile, certificateFile, keyFile].compactMap { $0 }.filter { !$0.isPEM }
    }

    /// Nil if the URL does not use TLS.
    package func certificateFile(forURL url: String) -> String? {
        url.lowercased().hasPrefix("https:") ? certificateFile : nil
    }
}
