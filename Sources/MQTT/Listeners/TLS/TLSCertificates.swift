import NodeConfig
import Synchronization
import TLS

/// A listener's current ``CertificateSet``. Reloading replaces it without affecting existing connections. Any thread.
final class TLSCertificates: Sendable {
    private let options: TLSOptions
    private let loaded: Mutex<CertificateSet>

    /// Blocks on the files.
    init(_ options: TLSOptions) throws(TLSError) {
        self.options = options
        loaded = Mutex(try CertificateSet(options))
    }

    var current: CertificateSet { loaded.withLock { $0 } }
    /// Milliseconds.
    var handshakeTimeout: Int64 { options.handshakeTimeout }

    /// The files whose change calls for a reload.
    var files: [String] {
        [options.certificateFile, options.keyFile]
            + [options.authorityFile, options.revocationListFile].compactMap { $0 }
            + options.serverNames.flatMap { [$0.certificateFile, $0.keyFile] }
    }

    /// Blocks on the files. After an error the previous set stays active.
    func reload() throws(TLSError) {
        let set = try CertificateSet(options)
        loaded.withLock { $0 = set }
    }
}
