import EMQXSyntax
import TLS

/// Loads the TLS files of an object as a starting node does.
struct TLSCheck {
    let context: ImportContext

    static let missingExample = "EMQX's example certificate is not in the input. Add a listener with your own."

    /// Whether a server's `ssl_options` use the certificate that EMQX ships with, which the input lacks.
    func lacksExample(_ options: Setting) -> Bool {
        [("certfile", "certs/cert.pem"), ("keyfile", "certs/key.pem")].allSatisfy { key, name in
            let paths = ["${EMQX_ETC_DIR}", "etc", "./etc", "/etc/emqx", ContainerFiles.home + "/etc"].map {
                "\($0)/\(name)"
            }
            let path = options[key]?.text ?? paths[0]
            return paths.contains(path) && file(.text(path)) == nil && !context.input.unread.mayReplaceFiles
                && !context.input.files.replaces(etcFile: name, countsUnreadMounts: true)
        }
    }

    /// The content of a key such as `certfile`. Exports and the REST API have the PEM text itself where a file has its path.
    func file(_ value: Setting?) -> InputFile? {
        guard let value, !value.isBlank else { return nil }
        guard value.text.contains("-----BEGIN") else { return context.input.files.find(value.text) }
        return InputFile(path: "the PEM text", bytes: Array(value.text.utf8))
    }

    func hasCertificates(_ value: Setting) -> Bool { (try? load(value)?.certificates()) != nil }

    /// - Parameter options: EMQX's `ssl` or `ssl_options`.
    /// - Returns: why the files cannot be used; nil also if one is missing, which its own key reports.
    func problem(of options: Setting, _ role: TLSSettings.Role) -> String? {
        var keys = "cacertfile"
        do throws(TLSError) {
            let authorities = try load(options["cacertfile"])?.certificates()
            keys = "certfile and keyfile"
            var identity: TLSIdentity?
            if let certificates = load(options["certfile"]), let key = load(options["keyfile"]) {
                identity = try TLSIdentity(certificates: certificates, key: key, password: password(of: options))
            }
            guard identity != nil || role == .client else { return nil }
            _ = try TLSContext(
                TLSSettings(role, identity: identity, trust: authorities.map { .roots($0) } ?? .unverified))
            return nil
        } catch {
            return "Its \(keys) cannot be used: \(error)."
        }
    }

    private func load(_ value: Setting?) -> TLSFile? { file(value).map { TLSFile(bytes: $0.bytes, path: $0.path) } }

    private func password(of options: Setting) -> String? {
        guard let text = options["password"]?.text, text.hasPrefix("file://") else { return options["password"]?.text }
        let bytes = context.input.files.find(String(text.dropFirst(7)))?.bytes ?? []
        return String(decoding: bytes.prefix { !"\r\n".utf8.contains($0) }, as: UTF8.self)
    }
}
