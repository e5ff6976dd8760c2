package struct TLSOptions: Sendable {
    package var certificateFile: String
    package var keyFile: String
    package var keyPassword: String?
    package var authorityFile: String?
    /// Asks for a client certificate and checks it.
    package var verifiesPeer = false
    package var failsWithoutPeerCertificate = false
    package var allowsTLS12 = true
    package var allowsTLS13 = true
    /// Milliseconds from accept, or the PROXY header, to the end of the handshake; `.max` for any time.
    package var handshakeTimeout: Int64 = 10_000
    package var revocationListFile: String?
    package var serverNames: [ServerName] = []

    package struct ServerName: Sendable {
        /// Lower case; `*.example.org` for all one level below.
        package var pattern: String
        package var certificateFile: String
        package var keyFile: String
        package var keyPassword: String?

        package init(pattern: String, certificateFile: String, keyFile: String, keyPassword: String?) {
            self.pattern = pattern
            self.certificateFile = certificateFile
            self.keyFile = keyFile
            self.keyPassword = keyPassword
        }
    }

    package init(certificateFile: String, keyFile: String) {
        self.certificateFile = certificateFile
        self.keyFile = keyFile
    }
}
