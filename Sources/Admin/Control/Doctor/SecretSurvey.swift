import Access
import Buffers
import ConfigSchema
import Glibc
import NodeConfig
import RuleFiles

/// The files that hold a node's secrets.
struct SecretSurvey {
    private static let inDataDirectory = [
        "cookie", "mesh.pem", "users.json", "accounts.json", "chains.json", "secrets.json", "applied-rules",
        "last-rules",
    ]

    var paths: [String]

    /// Blocks on the configuration's file.
    init(_ configuration: BrokerConfiguration, file: String?, rules: RuleSetDefinition, accessEntries: [YAMLNode]) {
        let written = file.flatMap { FileReading.bytes(ofFile: $0) }.flatMap {
            YAMLParser.parse(SourceFile(name: "configuration", bytes: $0)).documents.first
        }
        let trees = [written].compactMap { $0 } + rules.connectors.map(\.values.node) + rules.actions.map(\.values.node)
        let userFiles = accessEntries.flatMap { entry in
            [entry["bootstrap_file"], entry["backend"]?.text == "file" ? entry["path"] : nil].compactMap { $0?.text }
        }
        paths = Self.inDataDirectory.map { configuration.node.dataDirectory + "/" + $0 }
        paths += trees.flatMap { Self.referencedFiles(in: $0, key: "") }
        paths += Self.files(in: configuration.node.cookie?.reference ?? "")
        paths += userFiles + [configuration.api.keyFile].compactMap { $0 } + configuration.access.seed.secret
    }

    /// Those that any user can reach and open, by path.
    func openFiles(isInNode: Bool) -> [DoctorFacts.OpenSecret] {
        Set(paths.compactMap(realPath)).sorted().compactMap { path in
            guard let status = Self.status(path), status.st_mode & S_IFMT == S_IFREG, status.st_mode & 0o006 != 0,
                HostFile.parents(of: path).allSatisfy({ (Self.status($0)?.st_mode ?? 0) & 0o001 != 0 })
            else { return nil }
            return .init(
                path: path, mode: Int(status.st_mode & 0o777), belongsToNode: isInNode && status.st_uid == geteuid())
        }
    }

    /// The `${file:…}` in credentials and URLs. Other keys may read files that are no secrets, such as a statement.
    private static func referencedFiles(in node: YAMLNode, key: String) -> [String] {
        switch node.content {
        case .scalar(let text): CredentialName.isOne(key) || key == "url" ? files(in: node.uninterpolated ?? text) : []
        case .sequence(let items): items.flatMap { referencedFiles(in: $0, key: key) }
        case .mapping(let entries): entries.flatMap { referencedFiles(in: $0.value, key: $0.name) }
        }
    }

    private static func files(in text: String) -> [String] {
        text.matches(of: #/\$\{file:(.+?)(?::-|\})/#).map { String($0.1) }
    }

    private static func status(_ path: String) -> stat? {
        var status = stat()
        return stat(path, &status) == 0 ? status : nil
    }
}
