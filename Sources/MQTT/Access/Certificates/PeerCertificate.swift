/// The names in a client's certificate, which TLS has verified before.
package struct PeerCertificate: Sendable, Equatable {
    /// The subject's last common name.
    package var commonName: String?
    /// `CN=device-1,O=Acme`, most specific part first. RFC 4514.
    package var subject = ""
    /// DNS names, mail addresses and URIs, in order.
    package var alternativeNames: [String] = []

    /// All that it calls its owner, the common name first.
    var names: [String] { ([commonName, subject].compactMap { $0 } + alternativeNames).filter { !$0.isEmpty } }

    /// What a trusted proxy tells of a certificate that it has verified.
    package init(commonName: String) {
        self.commonName = commonName
        subject = "CN=\(commonName)"
    }

    package init(commonName: String?, subject: String, alternativeNames: [String]) {
        self.commonName = commonName
        self.subject = subject
        self.alternativeNames = alternativeNames
    }
}
