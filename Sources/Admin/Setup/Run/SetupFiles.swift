import Access
import AccessBackends
import Buffers
import ConfigSchema
import Cryptography
import FoundationEssentials
import NodeConfig

/// The layout of a setup's folder: one folder for each machine, and `private/`, which goes to none.
struct SetupFiles {
    static let plan = "setup.json"
    /// What clients must trust.
    static let clientAuthority = "ca.pem"
    static let authority = "private/ca.pem"
    static let authorityKey = "private/ca.key"
    static let cookie = "private/cookie"

    /// In the folder of the first core node only, since an edit of another copy would not be applied.
    static let archive = "rules/device-archive.yaml"
    static let gitignore = SetupFile(".gitignore", "# This folder has private keys and passwords.\n*\n".utf8)

    static func password(of user: String) -> String { "private/\(user).password" }

    let plan: SetupPlan
    var imported: ImportedFolder?

    func stored() throws -> SetupFile {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return SetupFile(Self.plan, try encoder.encode(plan) + "\n".utf8)
    }

    /// All but the certificate that clients see.
    /// - Parameters:
    ///   - membership: nil for a single node.
    ///   - firstUsers: nil for a node that gets its users from the cluster or the import.
    ///   - isFounder: whether it may create the cluster, and so needs the import's seed files.
    func node(_ node: SetupPlan.Node, membership: Membership?, firstUsers: FirstUsers?, isFounder: Bool) throws
        -> [SetupFile]
    {
        let folder = node.label
        let configuration = NodeConfigurationText(plan: plan, node: node, hasFirstUsers: isFounder, imported: imported)
        var files = [
            SetupFile("\(folder)/sluice.yaml", configuration.text.utf8),
            SetupFile("\(folder)/rules/.keep", []),
        ]
        if let membership {
            files +=
                Self.files(try membership.authority.issue(node: node), "\(folder)/tls/node") + [
                    SetupFile("\(folder)/tls/ca.pem", membership.authority.pair.certificates),
                    .secret("\(folder)/secrets/cookie", membership.cookie),
                ]
        }
        if let firstUsers {
            files += [
                .secret("\(folder)/secrets/users.json", firstUsers.seed.utf8),
                .secret("\(folder)/secrets/acl.json", NodeConfigurationText.accessRules.utf8),
                .secret("\(folder)/secrets/admin.password", (firstUsers.administrator + "\n").utf8),
            ]
        }
        files += imported?.files(of: node, in: plan, hasSeeds: isFounder) ?? []
        guard plan.hasService else { return files }
        return files + [
            SetupFile("\(folder)/sluice.service", ServiceUnit.node(plan).utf8),
            .secret("\(folder)/sluice.env", ServiceUnit.environment.utf8),
            SetupFile("\(folder)/install.sh", InstallScript.node(configuration).utf8, mode: 0o755),
        ]
    }

    /// For `private/`: what later runs need to admit nodes and to sign certificates.
    static func keys(of authority: PrivateAuthority, cookie: [UInt8]?) -> [SetupFile] {
        [SetupFile(Self.authority, authority.pair.certificates), .secret(authorityKey, authority.pair.key)]
            + (cookie.map { [.secret(Self.cookie, $0)] } ?? [])
    }

    /// The files that name no node.
    func nginx(_ authority: PrivateAuthority) -> [SetupFile] {
        [
            SetupFile("nginx/nginx.conf", NginxText(plan: plan).configuration.utf8),
            SetupFile("nginx/tls/ca.pem", authority.pair.certificates),
        ] + (plan.hasService ? [SetupFile("nginx/sluice-nginx.service", ServiceUnit.nginx.utf8)] : [])
    }

    /// nginx's files that change with the nodes; none without nginx.
    var nodeLists: [SetupFile] {
        guard plan.hasNginx else { return [] }
        let text = NginxText(plan: plan)
        return [
            SetupFile("nginx/mqtt-nodes.conf", text.mqttNodes.utf8),
            SetupFile("nginx/dashboard-nodes.conf", text.dashboardNodes.utf8),
        ] + (plan.hasService ? [SetupFile("nginx/install.sh", InstallScript.nginx(text).utf8, mode: 0o755)] : [])
    }

    /// The certificate that clients see: at nginx, or else at each of these nodes.
    /// - Parameter roots: those of a CA that is not public. `sluice doctor` checks a node's chain with them.
    func server(_ pair: KeyPair, roots: [UInt8]?, on nodes: [SetupPlan.Node]) -> [SetupFile] {
        guard !plan.hasNginx else { return Self.files(pair, "nginx/tls/server") }
        return nodes.flatMap { node -> [SetupFile] in
            let stem = "\(node.label)/tls/server"
            return Self.files(pair, stem) + (roots.map { [SetupFile(stem + "-ca.pem", $0)] } ?? [])
        }
    }

    /// The copies of nginx's certificate for these new nodes, which show and watch its expiry; none without nginx.
    /// - Parameter chain: returns nginx's certificates.
    func publicCertificates(for nodes: [SetupPlan.Node], chain: () throws -> [UInt8]) rethrows -> [SetupFile] {
        guard plan.hasNginx else { return [] }
        let copy = plan.watchesNginxCertificate ? Array(Self.copyNote.utf8) + (try chain()) : []
        return nodes.map { SetupFile("\($0.label)/\(NodeConfigurationText.publicCertificate)", copy) }
    }

    /// The copies that a node's folder has, renewed. A core node of 0.4 has one after its own certificate, in the
    /// dashboard's chain.
    func renewedCopies(of chain: [UInt8], on node: SetupPlan.Node, in folder: SetupFolder) throws -> [SetupFile] {
        let combined = "\(node.label)/tls/node-and-nginx.pem"
        return try publicCertificates(for: [node]) { chain }.flatMap { copy -> [SetupFile] in
            let own = folder.has(copy.path) ? [copy] : []
            guard folder.has(combined) else { return own }
            return own + [SetupFile(combined, try OpenSSL.read(folder["\(node.label)/tls/node.pem"]) + copy.bytes)]
        }
    }

    private static let copyNote = "# The certificate that clients see at nginx. To renew it, run: sluice init renew\n"

    /// The stored configurations with the plan's core nodes as their seeds, so that a replaced server finds the cluster
    /// and creates no second one. Other edits stay.
    /// - Returns: also the nodes whose seeds are not those of the `old` plan, and are left as they are.
    func updatedSeeds(from old: SetupPlan, in folder: SetupFolder) throws -> (files: [SetupFile], skipped: [String]) {
        let (before, after) = (NodeConfigurationText.seeds(old) + "\n", NodeConfigurationText.seeds(plan) + "\n")
        guard before != after else { return ([], []) }
        var result: (files: [SetupFile], skipped: [String]) = ([], [])
        for node in plan.nodes where old.nodes.contains(node) {
            let path = "\(node.label)/sluice.yaml"
            var bytes = folder.has(path) ? try OpenSSL.read(folder[path]) : []
            guard let range = bytes.firstRange(of: Array(before.utf8)) else {
                result.skipped.append(node.label)
                continue
            }
            bytes.replaceSubrange(range, with: after.utf8)
            result.files.append(SetupFile(path, bytes))
        }
        return result
    }

    /// Loads each node's configuration as the node would, from the bytes that are about to be written.
    func validate(_ files: [SetupFile], of nodes: [SetupPlan.Node]) throws {
        let contents = Dictionary(files.map { ($0.path, $0.bytes) }) { first, _ in first }
        for node in nodes {
            let environment = Environment { contents["\(node.label)/\($0)"] }
            let problems = BrokerConfiguration.load(file: "sluice.yaml", environment: environment, catalogue: .full)
                .problems
            // The import has reported its own warnings.
            guard let problem = problems.first(where: { imported == nil || $0.severity == .error }) else { continue }
            throw SetupError("The configuration of \(node.label) would be invalid: \(problem.headline)")
        }
    }

    private static func files(_ pair: KeyPair, _ stem: String) -> [SetupFile] {
        [SetupFile(stem + ".pem", pair.certificates), .secret(stem + ".key", pair.key)]
    }
}

/// What admits a node to the cluster.
struct Membership {
    let authority: PrivateAuthority
    var cookie = Array((SecureRandom.bytes(count: 32).hexadecimal + "\n").utf8)
}

/// The dashboard's administrator and two MQTT users, with passwords of 128 random bits.
struct FirstUsers {
    let administrator = SecureRandom.bytes(count: 16).hexadecimal
    /// For `seed.users`, with hashes only.
    let seed: String
    private let device = SecureRandom.bytes(count: 16).hexadecimal
    private let application = SecureRandom.bytes(count: 16).hexadecimal

    init() throws {
        let users = try [(NodeConfigurationText.device, device), (NodeConfigurationText.application, application)].map {
            guard let hash = PasswordAlgorithm.standard.hash(Array($1.utf8)) else { throw OpenSSL.failure() }
            return #"  {"user_id": "\#($0)", "password": "\#(hash.text)"}"#
        }
        seed = "{\"users\": [\n\(users.joined(separator: ",\n"))\n]}\n"
    }

    var files: [SetupFile] {
        let texts = [
            (SetupFiles.password(of: "admin"), administrator),
            (SetupFiles.password(of: NodeConfigurationText.device), device),
            (SetupFiles.password(of: NodeConfigurationText.application), application),
            // Mosquitto's clients read options from these, so that no list of processes shows a password.
            ("private/mosquitto_pub", "-P \(device)"), ("private/mosquitto_sub", "-P \(application)"),
        ]
        return texts.map { .secret($0, ($1 + "\n").utf8) }
    }
}
