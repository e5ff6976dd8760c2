import Access
import Archive
import ConfigSchema
import FoundationEssentials
import Glibc
import Mesh
import NodeConfig
import RuleFiles
import Sinks

/// Finds a node's ``DoctorFacts/Installation``, in the same way whether the node is running or not. It only reads.
struct InstallationSurvey {
    let configuration: BrokerConfiguration
    /// The configuration's.
    let file: String?
    let rules: RuleSetDefinition
    let access: AccessSurvey
    /// Nil if they cannot be listed.
    let archiveFiles: [FileEntry]?
    /// The actions' rows take this much of the budget already.
    let bufferedBytes: Int
    /// Whether this process is the node.
    let isInNode: Bool

    private static let maxIdentityWarnings = 100
    /// Sums of limits stop here, so that they cannot overflow.
    private static let maxBytes = 1 << 60

    private var dataDirectory: String { URL(fileURLWithPath: configuration.node.dataDirectory).path }

    /// Blocks on files.
    var installation: DoctorFacts.Installation {
        let entries = access.entries
        let certificates = CertificateSurvey(configuration, clients: entries + connectors, isInNode: isInNode)
        var secrets = SecretSurvey(configuration, file: file, rules: rules, accessEntries: entries.map(\.definition))
        secrets.paths += certificates.keyFiles
        let files = secrets.paths + certificates.files + entries.compactMap { $0.definition["path"]?.text }
        // Before the first start, the directory's place counts.
        let disk = ([dataDirectory] + HostFile.parents(of: dataDirectory)).lazy.compactMap(HostStatus.disk).first
        return DoctorFacts.Installation(
            listeners: configuration.listeners.compactMap(listener), restrictsAccess: access.restrictsAccess,
            identityWarnings: Array(access.identityWarnings.prefix(Self.maxIdentityWarnings)), accessGaps: access.gaps,
            plainDashboard: configuration.api.http?.description,
            isDashboardBehindProxy: !configuration.api.trustedProxies.isEmpty, links: links, addresses: addresses,
            certificates: certificates.problems, openSecrets: secrets.openFiles(isInNode: isInNode),
            files: Set((files + [file].compactMap { $0 }).map { URL(fileURLWithPath: $0).path }).sorted(),
            maxFiles: maxFiles,
            dataDirectory: dataDirectory, diskFree: disk?.free, diskTotal: disk?.total, bufferGrowth: bufferGrowth,
            archiveGrowth: archiveGrowth)
    }

    private var connectors: [(user: String, definition: YAMLNode)] {
        let used = Set(
            rules.actions.filter(\.isEnabled).compactMap(\.connector?.id)
                + rules.sources.filter(\.source.isEnabled).map(\.connectorID))
        return rules.connectors.filter { used.contains($0.id) }.map { ("connector:\($0.id)", $0.values.node) }
    }

    private func listener(_ options: ListenerOptions) -> DoctorFacts.Listener? {
        guard let login = access.logins.first(where: { $0.listener.id == options.id }) else { return nil }
        let isWebSocket = options.kind == .ws || options.kind == .wss
        let trusted = options.proxyMode != .off || isWebSocket ? options.trustedAddresses.map(\.description) : []
        let hasRemoteProxy = trusted.contains { !$0.hasPrefix("127.") && $0 != "::1/128" }
        // With `auto`, other machines can also connect directly, unless it is on loopback.
        let needsProxy = options.proxyMode == .on || options.proxyMode == .auto && options.bind.isLoopback
        return DoctorFacts.Listener(
            id: options.id, address: options.bind.description, isLoopback: options.bind.isLoopback,
            isEncrypted: options.tls != nil,
            isBehindProxy: !login.isLocalOnly && (needsProxy || isWebSocket && hasRemoteProxy),
            trustsAllProxies: trusted.contains { $0.hasSuffix("/0") },
            requiresCertificate: options.tls?.failsWithoutPeerCertificate == true || login.reliesOnCertificate,
            login: login.state,
            reason: login.reason,
            takesPasswords: login.authenticators.contains { $0.id.hasPrefix("password_based") || $0.id == "jwt" },
            maxConnections: options.maxConnections == .max ? nil : options.maxConnections)
    }

    private var linkAddress: BindAddress? {
        configuration.isClustered ? configuration.cluster.bind(nodeName: configuration.node.name) : nil
    }

    private var addresses: [String: String] {
        var all: [String: BindAddress?] = [
            "dashboard.listeners.http.bind": configuration.api.http,
            "dashboard.listeners.https.bind": configuration.api.https?.bind, "cluster.listen": linkAddress,
            "health.listen": configuration.healthListen, "prometheus.listen": configuration.prometheusListen,
        ]
        for listener in configuration.listeners {
            all["listeners.\(listener.kind.rawValue).\(listener.name).bind"] = listener.bind
        }
        return all.compactMapValues { $0?.description }
    }

    private var links: DoctorFacts.Links? {
        guard let linkAddress else { return nil }
        var links = DoctorFacts.Links(address: linkAddress.description, hasAuthority: configuration.cluster.tls != nil)
        let stored = FileReading.bytes(ofFile: dataDirectory + "/cookie").map {
            String(decoding: $0, as: UTF8.self).filter { !$0.isNewline }
        }
        // Without either, the node generates one.
        guard let cookie = configuration.node.cookie?.revealed ?? stored else { return links }
        do throws(MeshFileError) { _ = try MeshCookie(cookie) } catch { links.cookieError = error.description }
        links.isCookieGuessable = Self.isGuessable(cookie.lowercased())
        return links
    }

    /// A placeholder from an example, or a short text that is repeated.
    private static func isGuessable(_ cookie: String) -> Bool {
        let bytes = Array(cookie.utf8)
        return ["cookie", "secret", "change", "example", "password", "0123456789"].contains { cookie.contains($0) }
            || (1...16).contains { bytes.dropFirst($0).elementsEqual(bytes.dropLast($0)) }
    }

    /// A node raises its soft limit to the hard one when it starts.
    private var maxFiles: Int? {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return nil }
        return Int(clamping: isInNode ? limit.rlim_cur : limit.rlim_max)
    }

    /// The default budget follows the free space, so only one that the user has set can exceed it.
    private var bufferGrowth: Int { max(0, (configuration.queues.diskBytes ?? 0) - bufferedBytes) }

    /// A core node of a cluster also holds copies: on average, its own files times `copies`.
    private var archiveGrowth: Int? {
        let holdsCopies = configuration.isClustered && configuration.node.role == .core
        var growth = 0
        for action in rules.actions where action.isEnabled && action.type == ArchiveSink.typeName {
            let node = action.values.node
            guard let limit = node.at("retention", "max_bytes")?.text.flatMap(Units.byteSize) else { continue }
            guard let archiveFiles else { return nil }
            let name = node["folder"]?.text ?? action.name
            let used = archiveFiles.filter { $0.name.archive == name }.reduce(0) { $0 + $1.bytes }
            let copies = holdsCopies ? node["copies"]?.text.flatMap { Int($0) } ?? 2 : 1
            growth = min(Self.maxBytes, growth + max(0, limit.bytes * copies - used))
        }
        return growth
    }
}
