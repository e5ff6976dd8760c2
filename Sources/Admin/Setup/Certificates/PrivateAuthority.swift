import CSSL
import Cryptography
import Glibc
import TLS

/// A setup's own certificate authority. Keys are P-256, which small devices support too. [RFC 5280]
struct PrivateAuthority {
    /// The name in every node's certificate, which nginx verifies: it has only one name for all servers of an upstream.
    static let nodeName = "node.sluice.internal"

    private static let day: Int64 = 86_400
    private static let ownDays: Int64 = 7305
    /// Apple's systems refuse a server's certificate that is valid for more than 825 days.
    private static let serverDays: Int64 = 820

    let pair: KeyPair
    private let certificate: Owned
    private let key: Owned

    /// A new one, for 20 years.
    init(tag: String) throws {
        key = try Self.newKey()
        let end = Self.now + Self.ownDays * Self.day
        certificate = try Self.sign(
            key, named: "Sluice CA \(tag)", until: end, by: nil,
            [(NID_basic_constraints, "critical,CA:TRUE,pathlen:0"), (NID_key_usage, "critical,keyCertSign,cRLSign")])
        pair = KeyPair(
            certificates: try OpenSSL.pem(certificate: certificate), key: try OpenSSL.pem(key: key), end: end)
    }

    init(certificateFile: String, keyFile: String) throws {
        let (certificates, keyText) = (try OpenSSL.read(certificateFile), try OpenSSL.read(keyFile))
        let identity = try TLSIdentity(
            certificates: TLSFile(bytes: certificates, path: certificateFile),
            key: TLSFile(bytes: keyText, path: keyFile))
        guard let key = OpenSSL.privateKey(keyText) else { throw OpenSSL.failure() }
        guard !identity.certificate.hasExpired else {
            throw SetupError("The CA in \(certificateFile) has expired. Create a new setup.")
        }
        self.key = key
        certificate = try Owned(identity.certificate)
        pair = KeyPair(
            certificates: certificates, key: keyText, end: identity.certificate.validity(in: certificateFile).end)
    }

    /// The certificate that devices and browsers see.
    func issueServer(names: [SetupHost]) throws -> KeyPair {
        // mbedTLS before 3.5 reads no IP entries, and compares an address with the DNS entries.
        let entries = names.map(Self.entry) + names.filter { $0.address?.isV4 == true }.map { "DNS:\($0)" }
        let fitting = names.map(\.description).first { $0.count <= ub_common_name }
        return try issue(
            named: fitting ?? "Sluice server", entries, usage: "serverAuth",
            until: min(pair.end, Self.now + Self.serverDays * Self.day))
    }

    /// For links and for nginx's connections. It lasts as long as the CA, since its expiry would stop the cluster.
    func issue(node: SetupPlan.Node) throws -> KeyPair {
        try issue(
            named: "Sluice node \(node.label)", [Self.entry(node.host), "DNS:\(Self.nodeName)"],
            usage: "serverAuth,clientAuth", until: pair.end)
    }

    private func issue(named name: String, _ entries: [String], usage: String, until end: Int64) throws -> KeyPair {
        let key = try Self.newKey()
        let issued = try Self.sign(
            key, named: name, until: end, by: self,
            [
                (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
                (NID_ext_key_usage, usage), (NID_subject_alt_name, entries.joined(separator: ",")),
            ])
        return KeyPair(certificates: try OpenSSL.pem(certificate: issued), key: try OpenSSL.pem(key: key), end: end)
    }

    private static var now: Int64 { Int64(time(nil)) }

    private static func entry(_ host: SetupHost) -> String { "\(host.address == nil ? "DNS" : "IP"):\(host)" }

    private static func newKey() throws -> Owned {
        let context = EVP_PKEY_CTX_new_from_name(nil, "EC", nil)
        defer { EVP_PKEY_CTX_free(context) }
        var key: OpaquePointer?
        try OpenSSL.require(
            context != nil && EVP_PKEY_keygen_init(context) == 1 && EVP_PKEY_CTX_set_group_name(context, "P-256") == 1
                && EVP_PKEY_generate(context, &key) == 1)
        return try Owned(key, EVP_PKEY_free)
    }

    /// It is valid from yesterday, for clocks that are behind.
    /// - Parameter issuer: nil signs with the key itself.
    private static func sign(
        _ key: Owned, named name: String, until end: Int64, by issuer: PrivateAuthority?,
        _ extensions: [(Int32, String)]
    ) throws -> Owned {
        let certificate = try Owned(X509_new(), X509_free)
        let serial = try Owned(BN_bin2bn([1] + SecureRandom.bytes(count: 16), 17, nil), BN_free)
        defer { withExtendedLifetime((key, issuer, serial)) {} }
        let (own, signer) = (certificate.pointer, (issuer?.certificate ?? certificate).pointer)
        guard X509_set_version(own, Int(X509_VERSION_3)) == 1,
            BN_to_ASN1_INTEGER(serial.pointer, X509_get_serialNumber(own)) != nil,
            X509_NAME_add_entry_by_txt(X509_get_subject_name(own), "CN", MBSTRING_UTF8, name, -1, -1, 0) == 1,
            X509_set_issuer_name(own, X509_get_subject_name(signer)) == 1,
            ASN1_TIME_set(X509_getm_notBefore(own), Int(now - day)) != nil,
            ASN1_TIME_set(X509_getm_notAfter(own), Int(end)) != nil,
            X509_set_pubkey(own, key.pointer) == 1
        else { throw OpenSSL.failure() }
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, signer, own, nil, nil, 0)
        // Strict verifiers, such as Python's from 3.13, require both identifiers.
        let identifiers = [(NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid:always")]
        for (kind, value) in extensions + identifiers {
            let item = try Owned(X509V3_EXT_nconf_nid(nil, &context, kind, value), X509_EXTENSION_free)
            try withExtendedLifetime(item) { try OpenSSL.require(X509_add_ext(own, item.pointer, -1) == 1) }
        }
        try OpenSSL.require(X509_sign(own, (issuer?.key ?? key).pointer, EVP_sha256()) > 0)
        return certificate
    }
}
