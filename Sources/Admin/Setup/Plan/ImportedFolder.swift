import Access
import AccessBackends
import ConfigSchema
import FoundationEssentials
import Glibc
import NodeConfig

/// The output of `sluice import emqx`, from which a setup takes all but the keys `node` and `cluster`. [ADR-0073]
struct ImportedFolder {
    /// What a setup remembers of it.
    struct Summary: Codable {
        /// EMQX's names of this node and of its seeds.
        let nodeNames: [String]
        /// Those that other machines connect to.
        let ports: [Int]

        /// The name in the `$SYS` topics stays, as far as the host allows.
        func name(at host: SetupHost) -> String {
            nodeNames.first { $0.hasSuffix("@\(host)") } ?? "\(nodeNames[0].prefix { $0 != "@" })@\(host)"
        }
    }

    /// Where a setup keeps a copy, for the nodes that are added later.
    static let copy = "private/import"

    private static let configurationFile = "sluice.yaml"
    private static let folders = ["rules", "rules/schemas", "certs", "secrets"]
    private static let maxFileBytes = 1 << 30

    let path: String
    /// By their paths in it.
    let files: [SetupFile]
    let summary: Summary
    private let text: String
    private let seeds: SeedFiles

    init(_ path: String) throws {
        self.path = path
        guard access("\(path)/\(Self.configurationFile)", F_OK) == 0 else {
            throw SetupError("\(path) has no sluice.yaml. Name the folder that sluice import emqx has written.")
        }
        files = try ([""] + Self.folders.map { $0 + "/" }).flatMap { try Self.read($0, in: path) }
        let contents = Dictionary(uniqueKeysWithValues: files.map { ($0.path, $0.bytes) })
        let loaded = BrokerConfiguration.load(
            file: Self.configurationFile, environment: Environment { contents[$0] }, catalogue: .full)
        guard let configuration = loaded.configuration else {
            throw SetupError("\(path)/\(loaded.problems.first { $0.severity == .error }?.headline ?? "")")
        }
        guard !configuration.listeners.isEmpty else {
            throw SetupError("\(path) has no MQTT listener. Fix the cause that the import reports, and import again.")
        }
        let addresses =
            configuration.listeners.map(\.bind)
            + [configuration.api.http, configuration.api.https?.bind].compactMap { $0 }
        summary = Summary(
            nodeNames: [configuration.node.name] + configuration.cluster.seeds,
            ports: Set(addresses.filter { !$0.isLoopback }.map(\.port)).sorted())
        text = String(decoding: contents[Self.configurationFile] ?? [], as: UTF8.self)
        seeds = configuration.access.seed
    }

    var warnings: [String] {
        guard access("\(path)/data", F_OK) == 0 else { return [] }
        return ["\(path)/data is not copied, so the setup lacks the changes that were made while that node ran."]
    }

    /// The configuration without the roots that a setup writes itself.
    func sections(hasSeeds: Bool) -> String {
        var isOmitted = false
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).filter { line in
            if let root = line.prefixMatch(of: /[a-z_]+/)?.0 {
                isOmitted = root == "node" || root == "cluster" || root == "seed" && !hasSeeds
            }
            return !isOmitted
        }
        return lines.joined(separator: "\n").replacing(/\n+$/, with: "")
    }

    /// All but the configuration. The first node gets the rule files, since an edit of another copy would not be applied.
    /// So does each node with a seed of rules, which may use their schemas and actions.
    func files(of node: SetupPlan.Node, in plan: SetupPlan, hasSeeds: Bool) -> [SetupFile] {
        let hasRules = node.number == 1 || hasSeeds && seeds.rules != nil
        return files.compactMap { file in
            let isRule = file.path.hasPrefix("rules/")
            guard file.path != Self.configurationFile, hasSeeds || !seeds.all.contains(file.path), hasRules || !isRule
            else { return nil }
            let folder = plan.hasService ? "/etc/sluice/" : ""
            let bytes = isRule && file.path.hasSuffix(".yaml") ? relocated(file.bytes, to: folder) : file.bytes
            return SetupFile("\(node.label)/\(file.path)", bytes, mode: file.mode)
        }
    }

    /// Rule files name their secrets and certificates by absolute paths, into the folder as it was at the import.
    private func relocated(_ bytes: [UInt8], to folder: String) -> [UInt8] {
        let text = String(decoding: bytes, as: UTF8.self).replacing(
            /(file: ?['"]?)\/[^}\n]*?\/((?:secrets|certs)\/[\w.-]+)/
        ) { match in
            files.contains { $0.path == match.2 } ? "\(match.1)\(folder)\(match.2)" : String(match.0)
        }
        return Array(text.utf8)
    }

    /// - Parameter folder: empty for the top, of which only the YAML files belong to the import.
    private static func read(_ folder: String, in root: String) throws -> [SetupFile] {
        guard access("\(root)/\(folder)", F_OK) == 0 else { return [] }
        guard let names = try? FileManager.default.contentsOfDirectory(atPath: "\(root)/\(folder)") else {
            throw SetupError.system("read", "\(root)/\(folder)")
        }
        let paths = names.filter { !$0.hasPrefix(".") && (!folder.isEmpty || $0.hasSuffix(".yaml")) }.map {
            folder + $0
        }
        return try paths.filter { !folders.contains($0) }.sorted().map { path in
            do throws(FileReading.Failure) {
                let bytes = try FileReading.contents(ofFile: "\(root)/\(path)", limit: maxFileBytes)
                let isSecret = folder == "secrets/" || bytes.contains("PRIVATE KEY-----".utf8)
                return isSecret ? .secret(path, bytes) : SetupFile(path, bytes)
            } catch { throw SetupError.system("read", "\(root)/\(path)", code: error.code) }
        }
    }
}
