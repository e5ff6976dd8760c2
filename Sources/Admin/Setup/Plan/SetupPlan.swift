import Cryptography

/// All that decides a setup's files, apart from its secrets. It is stored as `setup.json` for later runs. [ADR-0058]
struct SetupPlan: Codable {
    struct Node: Codable, Equatable {
        enum Role: String, Codable { case single, core, replicant }

        let number: Int
        let role: Role
        let host: SetupHost
        /// Its name in EMQX.
        var importedName: String?

        /// Also the name of its folder.
        var label: String { role == .single ? "sluice" : "\(role == .core ? "n" : "r")\(number)" }
        var name: String { importedName ?? "\(label)@\(host)" }
    }

    /// Who has signed the certificate that clients see.
    enum Issuer: String, Codable {
        case privateAuthority = "private", givenAuthority = "given", publicAuthority = "public"
    }

    struct Ports: Codable {
        let mqtts: Int
        let wss: Int
        let dashboard: Int
        let mqtt: Int
        /// A node's own ports begin here. They differ from the public ones, so nginx can share a machine with a node.
        let link: Int

        var nodeMQTT: Int { link + 1 }
        var nodeWebSocket: Int { link + 2 }
        var nodeDashboard: Int { link + 3 }
    }

    /// Where a service finds a tarball that was unpacked in a home or temporary folder.
    static let tarballFolder = "/opt/sluice"
    static let tarballProgram = tarballFolder + "/bin/sluice"

    /// The service's `StateDirectory`.
    static let stateDirectory = "/var/lib/sluice"

    /// Tells this setup's installed files from those of another.
    let id: UInt32
    /// What clients connect to. Printed commands use the first.
    var names: [SetupHost]
    private(set) var nodes: [Node] = []
    /// The addresses from which nginx connects; empty without nginx.
    let nginx: [SetupHost]
    /// Of the public ports; nil for all addresses.
    let bind: SetupHost?
    let ports: Ports
    var issuer = Issuer.privateAuthority
    let allowsPlainMQTT: Bool
    let hasService: Bool
    /// The absolute path of `sluice` on the nodes.
    let program: String
    /// Absolute; nil for the default.
    let dataDirectory: String?
    /// Nil in a setup of 0.4, whose nodes each have the access rules in `sluice.yaml`. So must its new nodes.
    let seedsAccessRules: Bool?
    /// Set if the listeners, access control and rules come from `sluice import emqx`.
    let imported: ImportedFolder.Summary?
    /// The highest number of a removed node. No later node gets that node's name.
    private var lastRemoved: Int?

    var isCluster: Bool { nodes.first?.role != .single }
    var hasNginx: Bool { !nginx.isEmpty }
    var cores: [Node] { nodes.filter { $0.role == .core } }
    var tag: String { String(id, radix: 16) }
    /// Whether the nodes' alarms cover nginx's certificate. That of a public CA is usually replaced by a job on
    /// nginx's machine alone, which would leave the nodes with an old copy and a false alarm.
    var watchesNginxCertificate: Bool { hasNginx && issuer != .publicAuthority }

    /// The ports that clients connect to.
    var publicPorts: [Int] {
        imported?.ports ?? [ports.mqtts, ports.wss, ports.dashboard] + (allowsPlainMQTT ? [ports.mqtt] : [])
    }
    /// The ports of a node that other machines connect to.
    var nodePorts: [Int] {
        hasNginx ? Array(ports.link...ports.nodeDashboard) : publicPorts + (isCluster ? [ports.link] : [])
    }

    init(_ request: SetupRequest, imported: ImportedFolder.Summary? = nil) throws {
        func port(_ port: SetupPort) -> Int { request.ports[port] ?? port.standard }
        id = SecureRandom.bytes(count: 4).reduce(0) { $0 << 8 | UInt32($1) }
        names = try SetupRequest.hosts(request.names)
        nginx = try SetupRequest.hosts(request.nginx)
        bind = try request.bind.map { try SetupHost($0) }
        ports = Ports(
            mqtts: port(.mqtts), wss: port(.wss), dashboard: port(.dashboard), mqtt: port(.mqtt), link: port(.node))
        allowsPlainMQTT = request.allowsPlainMQTT
        hasService = !request.omitsService
        let copiesTarball = !request.omitsService && ThisMachine.hiddenTarball != nil
        program = try request.program ?? (copiesTarball ? Self.tarballProgram : ThisMachine.program())
        dataDirectory = request.dataDirectory.map { path in
            path.hasPrefix("/") ? "/" + path.split(separator: "/").joined(separator: "/") : path
        }
        seedsAccessRules = true
        self.imported = imported
        if try add(request).isEmpty {
            nodes = [Node(number: 1, role: .single, host: SetupHost.loopback[0], importedName: imported?.nodeNames[0])]
        }
    }

    /// - Returns: the request's nodes.
    mutating func add(_ request: SetupRequest) throws -> [Node] {
        let known = nodes.count
        for (role, host) in try Self.hosts(of: request) {
            let last = max(nodes.map(\.number).max() ?? 0, lastRemoved ?? 0)
            // EMQX's name for the host may be that of a removed node.
            let name = lastRemoved == nil ? imported?.name(at: host) : nil
            nodes.append(Node(number: last + 1, role: role, host: host, importedName: name))
        }
        return Array(nodes[known...])
    }

    /// - Returns: the request's nodes.
    mutating func remove(_ request: SetupRequest) throws -> [Node] {
        var (request, removed) = (request, [Node]())
        (request.cores, request.replicants) = (hosts(named: request.cores), hosts(named: request.replicants))
        for (role, host) in try Self.hosts(of: request) {
            guard let index = nodes.firstIndex(where: { $0.role == role && $0.host == host }) else {
                let known = nodes.map { "--\($0.role.rawValue) \($0.host) (\($0.label))" }.joined(separator: ", ")
                throw SetupError.usage("--\(role.rawValue) \(host) is not among this setup's nodes: \(known).")
            }
            lastRemoved = max(lastRemoved ?? 0, nodes[index].number)
            removed.append(nodes.remove(at: index))
        }
        guard !cores.isEmpty else { throw SetupError.usage("A cluster needs a core node. Add another one first.") }
        return removed
    }

    /// Replaces `n2` and `n2@HOST` with the node's host. A word that is a node's host stays.
    private func hosts(named items: [String]) -> [String] {
        items.map { item in
            SetupRequest.words(item).map { word in
                let node =
                    nodes.first { $0.host.description == word } ?? nodes.first { [$0.label, $0.name].contains(word) }
                return node?.host.description ?? word
            }.joined(separator: ",")
        }
    }

    private static func hosts(of request: SetupRequest) throws -> [(Node.Role, SetupHost)] {
        try [(Node.Role.core, request.cores), (.replicant, request.replicants)].flatMap { role, items in
            // A node that is given by name listens on all addresses, which `localhost` does not ask for.
            try SetupRequest.hosts(items).map { (role, $0.description == "localhost" ? SetupHost.loopback[0] : $0) }
        }
    }

    /// Nodes on loopback share a machine, so each has a folder below the given one, unless it is the machine's service.
    func dataDirectory(of node: Node) -> String {
        guard let dataDirectory else { return hasService ? Self.stateDirectory : "data" }
        return isCluster && node.host.isLoopback && !hasService ? "\(dataDirectory)/\(node.label)" : dataDirectory
    }

    /// The service's data directory, if systemd does not create it.
    var ownDataDirectory: String? { dataDirectory == Self.stateDirectory ? nil : dataDirectory }

    /// A name goes only on request, since each client that uses it would fail at its next connection.
    mutating func changeNames(_ request: SetupRequest) throws {
        let dropped = try SetupRequest.hosts(request.droppedNames)
        if let unknown = dropped.first(where: { !names.contains($0) }) {
            let known = names.map(\.description).joined(separator: ", ")
            throw SetupError.usage("--drop-name \(unknown) is not among this setup's names: \(known).")
        }
        names.removeAll(where: dropped.contains)
        for name in try SetupRequest.hosts(request.names) where !names.contains(name) { names.append(name) }
    }

    /// The addresses whose word about a client's address the node takes. An nginx on the node's own machine may reach it
    /// over loopback, since `/etc/hosts` often maps the machine's name there.
    func proxies(of node: Node) -> [SetupHost] {
        let mayUseLoopback = node.host.address == nil || node.host.isLoopback
        return nginx + SetupHost.loopback.filter { mayUseLoopback && !nginx.contains($0) }
    }
}
