import Buffers
import CSSL
import Glibc
import TLS

/// The user's own server certificate, checked as a client would check it.
struct GivenCertificate {
    /// The chain is in order and has no root, and neither part has anything else that the files held.
    let pair: KeyPair
    /// What clients must trust, in PEM; nil if the system's authorities do.
    let authorities: [UInt8]?
    let warnings: [String]

    /// - Returns: nil if the request names no certificate.
    init?(_ request: SetupRequest, names: [SetupHost]) throws {
        guard request.certificateFile ?? request.keyFile ?? request.authorityFile != nil else { return nil }
        guard let file = request.certificateFile else {
            throw SetupError.usage("--cert is missing: the server's certificate, followed by its chain, in PEM.")
        }
        guard let keyFile = request.keyFile else {
            throw SetupError.usage("--key is missing: the private key of \(file), in PEM.")
        }
        let keyText = try OpenSSL.read(keyFile)
        guard let key = OpenSSL.privateKey(keyText) else {
            throw SetupError(
                "\(keyFile) has no private key in PEM, or it needs a password. To decrypt it: openssl pkey -in \(keyFile.shellWord) -out plain.key"
            )
        }
        let identity = try TLSIdentity(certificates: Self.read(file), key: TLSFile(bytes: keyText, path: keyFile))
        let trusted = try request.authorityFile.map { try Self.read($0).certificates() }
        let issuers = identity.certificate.issuers(among: identity.chain + (trusted ?? []))
        let chain = [identity.certificate] + issuers.filter { !$0.isRoot }

        let validities = chain.map { $0.validity(in: file) }
        let problems = CertificateProblem.all(in: validities, now: Int64(time(nil)))
        if let problem = problems.first, problem.isInvalid {
            throw SetupError("Clients would refuse the certificate: \(problem); \(problem.remedy).")
        }
        let objects = try chain.map { try Owned($0) }
        let roots = try trusted?.map { try Owned($0) }
        try Self.check(names, in: objects[0], file: file)
        try Self.verify(objects, roots: roots, file: file)

        pair = KeyPair(
            certificates: try objects.flatMap(OpenSSL.pem(certificate:)), key: try OpenSSL.pem(key: key),
            end: validities.map(\.end).min() ?? 0)
        authorities = try roots?.flatMap(OpenSSL.pem(certificate:))
        warnings = problems.map { "Renew soon: \($0)." }
    }

    private static func read(_ path: String) throws -> TLSFile { TLSFile(bytes: try OpenSSL.read(path), path: path) }

    /// Browsers and Go ignore the common name, so it does not count.
    private static func check(_ names: [SetupHost], in certificate: Owned, file: String) throws {
        defer { withExtendedLifetime(certificate) {} }
        let flags = UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS)
        for name in names {
            let result =
                name.address == nil
                ? X509_check_host(certificate.pointer, name.description, 0, flags, nil)
                : X509_check_ip_asc(certificate.pointer, name.description, 0)
            guard result != 1 else { continue }
            throw SetupError(
                "The certificate in \(file) is not valid for \(name). To list its names: openssl x509 -noout -ext subjectAltName -in \(file.shellWord)"
                    + "\nIf no client uses that name, leave it out, or renew with --drop-name \(name)."
            )
        }
    }

    private static func systemAuthorities() throws -> String {
        do { return try SystemAuthorities.file() } catch {
            throw SetupError("Cannot check the certificate's chain: \(error).\nOr name its root certificate with --ca.")
        }
    }

    /// - Parameter roots: nil for the system's.
    private static func verify(_ chain: [Owned], roots: [Owned]?, file: String) throws {
        let systemFile = roots == nil ? try systemAuthorities() : nil
        let (store, context, sent) = (X509_STORE_new(), X509_STORE_CTX_new(), OPENSSL_sk_new_null())
        defer {
            X509_STORE_CTX_free(context)
            X509_STORE_free(store)
            OPENSSL_sk_free(sent)
            ERR_clear_error()
            withExtendedLifetime((chain, roots)) {}
        }
        guard store != nil, context != nil, sent != nil,
            roots?.allSatisfy({ X509_STORE_add_cert(store, $0.pointer) == 1 })
                ?? (X509_STORE_load_file(store, systemFile) == 1),
            chain.dropFirst().allSatisfy({ OPENSSL_sk_push(sent, UnsafeRawPointer($0.pointer)) > 0 }),
            X509_STORE_CTX_init(context, store, chain[0].pointer, sent) == 1,
            X509_STORE_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER) == 1
        else { throw OpenSSL.failure() }
        // 112 bits of security, as the listeners require.
        X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), 2)
        guard X509_verify_cert(context) != 1 else { return }
        let code = X509_STORE_CTX_get_error(context)
        let lacksIssuer = [
            X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
            X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT,
        ].contains(code)
        let remedy =
            lacksIssuer
            ? "The file needs the intermediate certificates too, as fullchain.pem has them. Name the root of a company's CA with --ca."
            : "Ask its CA for a new server certificate."
        let reason = String(cString: X509_verify_cert_error_string(Int(code)))
        throw SetupError("Clients would refuse the certificate in \(file): \(reason).\n\(remedy)")
    }
}
