import ConfigSchema

/// Refuses a plan whose parts cannot work together.
struct PlanCheck {
    /// The most nodes that a cluster can link.
    private static let maxNodes = 64
    private static let maxNames = 100
    /// Leaves room for a node's folder and `sluice.sock` in the 107 bytes of a socket's path.
    private static let maxDataDirectoryBytes = 88
    /// A data directory may be in one of these, but not the folder itself.
    private static let sharedFolders = """
        /dev /dev/shm /home /media /mnt /opt \(SetupPlan.tarballFolder) /root /run /srv /tmp /usr /usr/local /var /var/backups \
        /var/cache /var/lib /var/lib/private /var/local /var/log /var/mail /var/opt /var/run /var/spool /var/tmp
        """.split(separator: " ")
    /// Nor may it be in one of these.
    private static let systemFolders = """
        /bin /boot /etc /lib /lib64 /proc /sbin /sys /usr/bin /usr/include /usr/lib /usr/lib64 /usr/libexec /usr/local/bin \
        /usr/local/etc /usr/local/lib /usr/local/sbin /usr/local/share /usr/sbin /usr/share
        """.split(separator: " ")

    let plan: SetupPlan

    func run() throws {
        try require(
            !plan.names.isEmpty || plan.imported != nil,
            "--name is missing: the host name or IP address that devices and browsers connect to, as in\n"
                + "  sluice init --name mqtt.example.com\nOn a terminal, sluice init asks for it.")
        try require(plan.names.count <= Self.maxNames, "--name takes at most \(Self.maxNames) names.")
        try checkNodes()
        try checkNginx()
        try checkPorts()
        try checkDataDirectory()
        try Self.check(program: plan.program, isService: plan.hasService)
    }

    /// What works, but is probably not what the user wants.
    var warnings: [String] {
        var warnings: [String] = []
        if plan.isCluster, plan.cores.count < 3 {
            warnings.append("With fewer than three core nodes, the cluster does not survive the loss of one.")
        }
        if plan.allowsPlainMQTT {
            warnings.append("On port \(plan.ports.mqtt), passwords and messages cross the network unencrypted.")
        }
        if plan.hasService, ServiceUnit.hides(plan.program) {
            warnings.append(
                "The service cannot run \(plan.program), because it sees no home or temporary folders. "
                    + "The steps expect Sluice at \(SetupPlan.tarballProgram): install it there first."
            )
        }
        return warnings
    }

    private static func check(program: String, isService: Bool) throws {
        // systemd refuses these in the path of a program, or expands them.
        let isRefused = isService && program.unicodeScalars.contains { "\"'\\$".unicodeScalars.contains($0) }
        guard program.hasPrefix("/"), !program.hasControlCharacters, !isRefused else {
            throw SetupError.usage(
                "The path of sluice must be absolute, without quotes, backslashes, $ or control characters: \(program)\n"
                    + "Name another with --program.")
        }
    }

    private func checkDataDirectory() throws {
        guard let path = plan.dataDirectory else { return }
        // YAML, systemd and the shell each give other characters a meaning.
        let isPlain = path.allSatisfy { $0.isLetter || $0.isNumber || "/._+-".contains($0) }
        let parts = path.split(separator: "/")
        try require(
            path.hasPrefix("/") && isPlain && !parts.isEmpty && !parts.contains { $0 == "." || $0 == ".." },
            "--data-dir needs the absolute path of a folder, of letters, digits and /._+-, such as /data/sluice.")
        try require(
            path.utf8.count <= Self.maxDataDirectoryBytes,
            "--data-dir may have at most \(Self.maxDataDirectoryBytes) bytes, because the node's socket is in it.")
        try require(
            !Self.sharedFolders.contains(path[...])
                && !Self.systemFolders.contains { (path + "/").hasPrefix($0 + "/") },
            "--data-dir \(path) is a system folder. The node needs a folder of its own, such as /data/sluice.")
        try require(
            !plan.hasService || !ServiceUnit.hides(path + "/"),
            "The service cannot use --data-dir \(path), because it sees no home or temporary folders. "
                + "Choose another, such as /data/sluice.")
    }

    private func checkNodes() throws {
        let nodes = plan.nodes
        try require((1...Self.maxNodes).contains(nodes.count), "A cluster has 1 to \(Self.maxNodes) nodes.")
        try require(
            nodes.allSatisfy { (1...9999).contains($0.number) } && Set(nodes.map(\.number)).count == nodes.count,
            "Each node needs a number of its own, from 1 to 9999.")
        try require(
            !plan.isCluster || !plan.cores.isEmpty,
            "--core is missing: replicants need core nodes. "
                + "To extend a cluster, run: sluice init add --replicant HOST")
        for (index, node) in nodes.enumerated() {
            guard let other = nodes[..<index].first(where: { $0.host == node.host }) else { continue }
            throw SetupError.usage(
                "\(node.host) is the host of \(other.label) already, and each node needs its own. To replace a lost node, install its folder again."
            )
        }
        let local = nodes.count { $0.host.isLoopback }
        try require(
            local == 0 || local == nodes.count,
            "Other machines cannot reach a node on a loopback address. Give each node its address on the network.")
        try require(
            local < 2 || !plan.hasService,
            "One machine runs only one node as a service. To try several on loopback addresses, add --no-service.")
    }

    private func checkNginx() throws {
        if let bind = plan.bind {
            try require(bind.address != nil, "--bind needs an IP address, not \(bind).")
            try require(
                plan.hasNginx || !plan.isCluster,
                "--bind cannot name one address for several nodes. Leave it out, or add --nginx.")
        }
        guard plan.hasNginx else { return }
        try require(
            plan.isCluster, "--core is missing: nginx needs the nodes' addresses. For one node, name one core node.")
        for host in plan.nginx {
            try require(
                host.address != nil,
                "--nginx needs the IP address from which nginx reaches the nodes, not the name \(host): the nodes trust only that address."
            )
        }
        for node in plan.nodes {
            guard let address = node.host.address else { continue }
            try require(
                plan.nginx.contains { $0.address?.isV4 == address.isV4 && $0.isLoopback == node.host.isLoopback },
                "nginx cannot reach \(node.host) from \(plan.nginx.map(\.description).joined(separator: " or ")). "
                    + "--nginx needs its \(address.isV4 ? "IPv4" : "IPv6") address on the nodes' network.")
        }
    }

    private func checkPorts() throws {
        let ports = plan.ports
        try require((1024...65_532).contains(ports.link), "--node-port must be from 1024 to 65532.")
        var users: [Int: String] = [:]
        if plan.isCluster {
            for port in ports.link...ports.nodeDashboard {
                users[port] = "--node-port (\(ports.link) and the next three)"
            }
        }
        let open: [(SetupPort, Int)] = [
            (.mqtts, ports.mqtts), (.wss, ports.wss), (.dashboard, ports.dashboard), (.mqtt, ports.mqtt),
        ]
        for (kind, port) in open {
            try require((1...65_535).contains(port), "\(kind.option) must be from 1 to 65535.")
            if let other = users.updateValue(kind.option, forKey: port) {
                throw SetupError.usage("\(kind.option) and \(other) both use port \(port). Change one of them.")
            }
        }
    }

    private func require(_ condition: Bool, _ problem: String) throws {
        if !condition { throw SetupError.usage(problem) }
    }
}
