import Buffers
import ConfigSchema
import NodeConfig
import TLS

/// Reads the certificates, keys and authorities that a node uses, as its next start would. The node's alarms cover only
/// the certificates that it has loaded and presents.
struct CertificateSurvey {
    /// A longer file of authorities is a public bundle, which always has some expired roots.
    private static let maxPrivateAuthorities = 10

    private(set) var problems: [DoctorFacts.Certificate] = []
    private(set) var keyFiles: [String] = []
    /// All that were read.
    private(set) var files: [String] = []
    private let isInNode: Bool
    /// Seconds since 1970.
    private let now = WallClock.microseconds / 1_000_000

    /// Blocks on the files.
    /// - Parameter clients: connectors, authenticators and authorization sources.
    init(_ configuration: BrokerConfiguration, clients: [(user: String, definition: YAMLNode)], isInNode: Bool) {
        self.isInNode = isInNode
        for listener in configuration.listeners {
            guard let tls = listener.tls else { continue }
            let user = "listener:\(listener.id)"
            addIdentity(user, tls.certificateFile, key: tls.keyFile, tls.keyPassword)
            for name in tls.serverNames { addIdentity(user, name.certificateFile, key: name.keyFile, name.keyPassword) }
            for file in [tls.certificateFile] + tls.serverNames.map(\.certificateFile) {
                addChain(user, file, authorityFile: tls.authorityFile)
            }
            addAuthorities(user, tls.authorityFile)
            addRevocationLists(user, tls.revocationListFile, authorityFile: tls.authorityFile)
        }
        if let https = configuration.api.https {
            addIdentity("dashboard", https.certificateFile, key: https.keyFile)
            addChain("dashboard", https.certificateFile, authorityFile: nil)
        }
        if let tls = configuration.cluster.tls {
            addIdentity("cluster", tls.certificateFile, key: tls.keyFile)
            addAuthorities("cluster", tls.authorityFile)
        }
        for (user, definition) in clients where Self.usesTLS(definition) {
            // The API takes PEM text in place of a path, and then shows no key.
            let key = definition.at("ssl", "keyfile")?.text.flatMap { $0 == YAMLNode.hiddenText ? nil : $0 }
            if let file = definition.at("ssl", "certfile")?.text { addIdentity(user, file, key: key) }
            addAuthorities(user, definition.at("ssl", "cacertfile")?.text)
        }
    }

    private static func usesTLS(_ definition: YAMLNode) -> Bool {
        definition.at("ssl", "enable")?.text?.lowercased() != "false"
            || (definition.entries ?? []).contains { entry in
                let text = entry.value.text?.lowercased() ?? ""
                return ["https://", "mqtts://", "ssl://", "wss://"].contains { text.hasPrefix($0) }
            }
    }

    private mutating func addIdentity(_ user: String, _ file: String, key: String?, _ password: SecretString? = nil) {
        if let key, !Self.isText(key) { keyFiles.append(key) }
        let validities = read(user, [file] + (key.map { [$0] } ?? [])) { files throws(TLSError) in
            guard files.count == 2 else { return try files[0].validities() }
            return try TLSIdentity(certificates: files[0], key: files[1], password: password?.revealed).validities
        }
        guard let worst = CertificateProblem.all(in: validities, now: now).first else { return }
        add(worst, worst.isInvalid ? .invalid : .expiring, user)
    }

    /// A listener completes its chain from `authorityFile`. A private root counts if it is beside the certificate, where
    /// `sluice init` installs it.
    private mutating func addChain(_ user: String, _ file: String, authorityFile: String?) {
        // The files that the node uses have their own findings if they cannot be read.
        func certificates(_ path: String?) -> [Certificate] { path.flatMap { try? TLSFile($0).certificates() } ?? [] }
        let sent = certificates(file)
        guard let own = sent.first else { return }
        let last = own.issuers(among: sent + certificates(authorityFile)).last ?? own
        func isSigned(byRootIn path: String?) -> Bool {
            !last.issuers(among: certificates(path).filter(\.isRoot)).isEmpty
        }
        let folder = file.lastIndex(of: "/").map { String(file[...$0]) } ?? ""
        let beside = folder + "server-ca.pem"
        guard !last.isRoot, !isSigned(byRootIn: beside), !isSigned(byRootIn: folder + "ca.pem"),
            !isSigned(byRootIn: try? SystemAuthorities.file())
        else { return }
        problems.append(
            .init(
                user: user, file: file, state: .unknownIssuer,
                problem: "the chain in \(file) leads to no root that this host knows, so clients may refuse it",
                remedy:
                    "Append the intermediate certificates, as fullchain.pem has them. If it is complete and its root "
                    + "is private, save that root as \(beside)"))
    }

    private mutating func addAuthorities(_ user: String, _ file: String?) {
        guard let file else { return }
        let validities = read(user, [file]) { files throws(TLSError) in try files[0].validities() }
        let found = CertificateProblem.all(in: validities, now: now)
        guard let worst = found.first, let best = found.last else { return }
        if found.count == validities.count {
            add(best, best.isInvalid ? .invalid : .expiring, user)
        } else if validities.count <= Self.maxPrivateAuthorities {
            add(worst, .outdatedAuthority, user)
        }
    }

    private mutating func addRevocationLists(_ user: String, _ file: String?, authorityFile: String?) {
        guard let file, let authorityFile else { return }
        let validities = read(user, [file, authorityFile]) { files throws(TLSError) in
            let (lists, authorities) = (try files[0].revocationLists(), try files[1].certificates())
            guard !lists.isEmpty else { throw files[0].problem("it contains no revocation list") }
            let signers = try lists.map { list throws(TLSError) in try list.validate(authorities: authorities) }
            var validities: [Validity] = []
            for authority in authorities {
                let signed = zip(lists, signers).filter { $1.contains(authority) }.map(\.0)
                guard !signed.isEmpty else { continue }
                validities += try RevocationCheck(authority: authority, lists: signed).validities(in: file)
            }
            return validities
        }
        guard let worst = CertificateProblem.all(in: validities, now: now).first else { return }
        add(worst, .invalidRevocationList, user)
    }

    /// - Returns: nothing if the files cannot be used, which is then a problem.
    private mutating func read(
        _ user: String, _ sources: [String], _ parse: ([TLSFile]) throws(TLSError) -> [Validity]
    ) -> [Validity] {
        let names = sources.map { Self.isText($0) ? "the PEM text of \(user)" : $0 }
        files += sources.filter { !Self.isText($0) }
        do throws(TLSError) {
            var files: [TLSFile] = []
            for (source, name) in zip(sources, names) {
                files.append(Self.isText(source) ? TLSFile(bytes: Array(source.utf8), path: name) : try TLSFile(source))
            }
            return try parse(files)
        } catch {
            let state: DoctorFacts.Certificate.State =
                !isInNode && sources.contains(where: HostFile.isHidden) ? .hidden : .unreadable
            problems.append(.init(user: user, file: names[0], state: state, problem: error.description))
            return []
        }
    }

    private mutating func add(_ problem: CertificateProblem, _ state: DoctorFacts.Certificate.State, _ user: String) {
        problems.append(
            .init(
                user: user, file: problem.validity.file, state: state, problem: problem.description,
                remedy: problem.remedy))
    }

    private static func isText(_ source: String) -> Bool { source.contains("-----BEGIN") }
}
