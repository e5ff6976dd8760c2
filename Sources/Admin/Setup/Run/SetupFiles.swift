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

    static func password(of user: String) -> String { "private/\(user).password" }

    let plan: SetupPlan

    func stored() throws -> SetupFile {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return SetupFile(Self.plan, try encoder.encode(plan) + "\n".utf8)
    }

    /// All but the certificate that clients see.
    /// - Parameters:
    ///   - membership: nil for a single node.
    ///   - firstUsers: nil for a node that gets its users from the cluster.
    func node(_ node: SetupPlan.Node, membership: Membership?, firstUsers: FirstUsers?) throws -> [SetupFile] {
        let folder = node.label
        let configuration = NodeConfigurationText(plan: plan, node: node, hasFirstUsers: firstUsers != nil)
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
                .secret("\(folder)/secrets/admin.password", (firstUsers.administrator + "\n").utf8),
            ]
        }
        guard plan.hasService else { return files }
        return files + [
            SetupFile("\(folder)/sluice.service", ServiceUnit.node(plan).utf8),
            SetupFile("\(folder)/install.sh", InstallScript.node(configuration).utf8, mode: 0o755),
        ]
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

    /// A node raises alarms for all certificates of a chain, and a verifier ignores one that it does not need. So a copy of
    /// nginx's after the node's own brings the alarm, and its expiry stops nothing on the node. [ADR-0058]
    /// - Parameter pending: files that are about to be written to the folder.
    func proxiedCertificates(of nodes: [SetupPlan.Node], pending: [SetupFile], in folder: SetupFolder) throws
        -> [SetupFile]
    {
        guard plan.hasNginx else { return [] }
        func read(_ path: String) throws -> [UInt8] {
            try pending.first { $0.path == path }?.bytes ?? OpenSSL.read(folder[path])
        }
        let note = "# A copy of the certificate that clients see at nginx. To renew that, run: sluice init renew\n"
        let copy = plan.watchesNginxCertificate ? Array(note.utf8) + (try read("nginx/tls/server.pem")) : []
        return try nodes.filter { $0.role == .core }.map { node in
            let own = try read("\(node.label)/tls/node.pem")
            return SetupFile("\(node.label)/\(NodeConfigurationText.proxiedCertificates)", own + copy)
        }
    }

    /// Loads each node's configuration as the node would, from the bytes that are about to be written.
    static func validate(_ files: [SetupFile], of nodes: [SetupPlan.Node]) throws {
        let contents = Dictionary(files.map { ($0.path, $0.bytes) }) { first, _ in first }
        for node in nodes {
            let environment = Environment { contents["\(node.label)/\($0)"] }
            let problems = BrokerConfiguration.load(file: "sluice.yaml", environment: environment, catalogue: .full)
                .problems
            guard let problem = problems.first else { continue }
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
    let cookie: [UInt8]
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
