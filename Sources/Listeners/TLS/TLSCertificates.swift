import ConfigSchema
import Synchronization

/// A listener's current ``TLSContext``. Reloading replaces it without affecting existing connections. Any thread.
final class TLSCertificates: Sendable {
    private let options: TLSOptions
    private let context: Mutex<TLSContext>

    /// Blocks on the files.
    init(_ options: TLSOptions) throws(TLSError) {
        self.options = options
        context = Mutex(try TLSContext(options))
    }

    var current: TLSContext { context.withLock { $0 } }
    /// Milliseconds.
    var handshakeTimeout: Int64 { options.handshakeTimeout }

    /// The files whose change calls for a reload.
    var files: [String] {
        [options.certificateFile, options.keyFile]
            + [options.authorityFile, options.revocationListFile].compactMap { $0 }
            + options.serverNames.flatMap { [$0.certificateFile, $0.keyFile] }
    }

    /// Blocks on the files. After an error the previous context stays active.
    func reload() throws(TLSError) {
        let loaded = try TLSContext(options)
        context.withLock { $0 = loaded }
    }
}
