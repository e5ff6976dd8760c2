import ConfigSchema
import NodeConfig
import TLS

/// A listener's certificates, authorities and revocation lists, as they were read at one time.
final class CertificateSet: Sendable {
    let context: TLSContext
    /// Of the certificates that it presents, and of the revocation lists.
    let validities: [Validity]
    /// Empty without `crlfile`.
    private let revocationChecks: [RevocationCheck]

    /// Blocks on the files.
    init(_ options: TLSOptions) throws(TLSError) {
        var authorities: [Certificate] = []
        if let path = options.authorityFile { authorities = try TLSFile(path).certificates() }
        var presented: [Validity] = []
        func settings(_ certificateFile: String, _ keyFile: String, _ password: SecretString?) throws(TLSError)
            -> TLSSettings
        {
            var identity = try TLSIdentity(
                certificateFile: certificateFile, keyFile: keyFile, password: password?.revealed)
            presented += identity.validities
            let ownCount = identity.chain.count
            identity.completeChain(from: authorities)
            presented += identity.chain.dropFirst(ownCount).map { $0.validity(in: options.authorityFile ?? "") }
            return Self.settings(options, identity: identity, authorities: authorities)
        }
        var main = try settings(options.certificateFile, options.keyFile, options.keyPassword)
        for name in options.serverNames.reversed() {
            main.serverNames[name.pattern] = try TLSContext(
                try settings(name.certificateFile, name.keyFile, name.keyPassword))
        }
        context = try TLSContext(main)
        revocationChecks = try Self.readRevocationLists(options.revocationListFile, authorities: authorities)
        validities =
            presented + revocationChecks.flatMap { $0.validities(in: options.revocationListFile ?? "") }
    }

    /// Checks a client's own certificate after the handshake. OpenSSL's verification, and so its CRL check, is skipped when a
    /// session is resumed. Fails closed: a current list of the issuer must cover the certificate.
    func checkClient(_ certificate: Certificate) throws(TLSError) {
        guard !certificate.hasExpired else { throw TLSError("the client's certificate has expired") }
        guard !revocationChecks.isEmpty else { return }
        guard let revocations = revocationChecks.first(where: { $0.applies(to: certificate) }) else {
            throw TLSError("crlfile has no revocation list from the authority that issued the client's certificate")
        }
        try revocations.check(certificate)
    }

    private static func settings(_ options: TLSOptions, identity: TLSIdentity, authorities: [Certificate])
        -> TLSSettings
    {
        var settings = TLSSettings(
            .server, identity: identity,
            trust: options.verifiesPeer ? trust(authorities, options.partialChain) : .unverified)
        settings.versions = (options.allowsTLS12 ? .v12 : .v13)...(options.allowsTLS13 ? .v13 : .v12)
        settings.requiresClientCertificate = options.failsWithoutPeerCertificate
        settings.prefersOwnCipherOrder = options.prefersOwnCipherOrder
        settings.resumesSessions = true
        return settings
    }

    private static func trust(_ authorities: [Certificate], _ partialChain: TLSOptions.PartialChain)
        -> TLSSettings.Trust
    {
        switch partialChain {
        case .off: return .roots(authorities)
        case .on, .last: return trust(anchors: authorities.suffix(1), among: authorities)
        case .lastTwo: return trust(anchors: authorities.suffix(2), among: authorities)
        case .auto:
            // Beside a root, an intermediate may be there only to complete the server's own chain.
            if authorities.contains(where: \.isRoot) { return .roots(authorities) }
            return trust(anchors: authorities.filter { $0.issuers(among: authorities).isEmpty }, among: authorities)
        }
    }

    private static func trust(anchors: [Certificate], among all: [Certificate]) -> TLSSettings.Trust {
        let below = all.filter { !anchors.contains($0) && $0.issuers(among: all).contains(where: anchors.contains) }
        return .anchors(anchors, intermediates: below)
    }

    private static func readRevocationLists(
        _ path: String?, authorities: [Certificate]
    ) throws(TLSError) -> [RevocationCheck] {
        guard let path else { return [] }
        let file = try TLSFile(path)
        let lists = try file.revocationLists()
        guard !lists.isEmpty else { throw file.problem("it contains no revocation list") }
        do throws(TLSError) {
            let signers = try lists.map { list throws(TLSError) in try list.validate(authorities: authorities) }
            var checks: [RevocationCheck] = []
            for authority in authorities {
                let signed = zip(lists, signers).filter { $1.contains(authority) }.map(\.0)
                if !signed.isEmpty { checks.append(try RevocationCheck(authority: authority, lists: signed)) }
            }
            return checks
        } catch {
            throw file.problem(error.description)
        }
    }
}
