import Buffers
import Glibc
import TLS

/// The commands that turn a setup's folder into running servers.
struct NextSteps {
    private typealias Step = SetupReport.Step

    private let plan: SetupPlan
    private let folder: SetupFolder
    /// The commands are for the folder's owner, also after `sudo sluice init renew`.
    private let sudo: String
    /// The plan's, unless the service cannot see that one.
    private let program: String

    init(_ plan: SetupPlan, _ folder: SetupFolder) {
        self.plan = plan
        self.folder = folder
        sudo = folder.belongsToRoot ? "" : "sudo "
        program = plan.hasService && ServiceUnit.hides(plan.program) ? SetupPlan.tarballProgram : plan.program
    }

    static func day(_ seconds: Int64) -> Substring { Validity.text(ofSeconds: seconds).prefix(10) }

    func afterCreating(until end: Int64, hasArchive: Bool) -> [SetupReport.Step] {
        let starts: [Step?] = [
            firewall, installProgram(on: plan.nodes), start(plan.nodes), plan.hasNginx ? startNginx : nil,
        ]
        return starts.compactMap { $0 } + [check, dashboard, connect, rules(hasArchive), keep(until: end)]
    }

    func afterImporting() -> [SetupReport.Step] {
        let text = "Stop EMQX on these machines, since Sluice listens on the same ports."
        let keep =
            "Back up \(folder.path), and keep it secret: it has the passwords and keys. Then delete the imported folder."
        return [firewall, installProgram(on: plan.nodes), Step(id: "emqx", text: text), start(plan.nodes), check]
            .compactMap { $0 }
            + [Step(id: "keep", text: keep)]
    }

    /// The check precedes nginx, so that no client reaches a node whose access rules differ.
    func afterAdding(_ nodes: [SetupPlan.Node]) -> [SetupReport.Step] {
        [firewall, installProgram(on: nodes), carryEdits(to: nodes), start(nodes), check].compactMap { $0 }
            + (plan.hasNginx ? [reloadNginx("If all is well, give nginx the new list of nodes.")] : [])
    }

    /// nginx comes first, so that the nodes' clients reconnect to others.
    /// - Parameter previous: has the nodes' folders.
    func afterRemoving(_ nodes: [SetupPlan.Node], movedTo previous: String) -> [SetupReport.Step] {
        let commands = nodes.flatMap { node -> [String] in
            let isCore = node.role == .core
            guard plan.hasService else {
                let config = "\(previous)/\(node.label)/sluice.yaml".shellWord
                return ["\(program.shellWord) \(isCore ? "ctl cluster leave --stop" : "stop") --config \(config)"]
            }
            let disable = run("\(sudo)systemctl disable --now sluice", on: node.host)
            return (isCore ? [sluice("ctl cluster leave --stop", on: node)] : []) + [disable]
        }
        let leave = Step(
            id: "leave",
            text: """
                Take \(nodes.map(\.label).joined(separator: ", ")) out of the cluster.
                For a node that is lost, run on another instead: sluice ctl cluster force-leave \(nodes[0].name)
                """, commands: commands)
        let heir = plan.cores[0]
        let folder = plan.hasService ? "/etc/sluice/rules" : word("\(heir.label)/rules")
        let rules = Step(
            id: "rules",
            text:
                "The rules of a removed node's files keep running. To edit them, write the files on a remaining node.",
            commands: [sluice("rules export --to \(folder)", on: heir)])
        let erase = Step(
            id: "erase", text: "Erase the configuration and data of a removed node: its cookie and key remain valid.")
        return (plan.hasNginx ? [reloadNginx("Give nginx the new list of nodes.")] : []) + [leave, check, rules, erase]
    }

    /// - Parameter watchers: the nodes whose copy of nginx's certificate has changed.
    func afterRenewing(watchers: [SetupPlan.Node]) -> [SetupReport.Step] {
        guard plan.hasNginx else { return [reload(plan.nodes, "Load the certificate. Clients stay connected.")] }
        let copies = reload(watchers, "Then update the nodes, whose alarm about the expiry uses a copy of it.")
        return [reloadNginx("Give nginx the certificate.")] + (watchers.isEmpty ? [] : [copies])
    }

    // MARK: Steps

    private var firewall: Step {
        let ports = plan.ports
        let open =
            plan.imported.map {
                $0.ports.isEmpty
                    ? "none, all listeners are on loopback" : $0.ports.map(String.init).joined(separator: ", ")
            }
            ?? "\(ports.mqtts) (MQTT over TLS), \(ports.wss) (WebSocket), \(ports.dashboard) (dashboard)"
            + (plan.allowsPlainMQTT ? ", \(ports.mqtt) (MQTT without TLS)" : "")
        var lines = [
            "If there is a firewall, open these TCP ports.", "To clients\(plan.hasNginx ? ", on nginx" : ""): \(open)",
        ]
        if plan.isCluster { lines.append("Between the nodes: \(ports.link)") }
        if plan.hasNginx { lines.append("From nginx to the nodes: \(ports.nodeMQTT) to \(ports.nodeDashboard)") }
        return Step(id: "firewall", text: lines.joined(separator: "\n"))
    }

    /// Only the tarball's own folders are copied, since the setup may be beside them. An installed Sluice stays.
    private func installProgram(on nodes: [SetupPlan.Node]) -> Step? {
        let remote = nodes.map(\.host).filter { !ThisMachine.has($0) }
        guard let top = ThisMachine.movableTarball, plan.hasService, plan.program == SetupPlan.tarballProgram else {
            let text = """
                Install this version of Sluice at \(program) on \(remote.map(\.description).joined(separator: ", ")).
                Use the Debian package (apt install ./sluice_*.deb), or the tarball, as in docs/guide/install.md. Do not start it yet.
                """
            return remote.isEmpty ? nil : Step(id: "program", text: text)
        }
        let target = SetupPlan.tarballFolder
        func copy(from source: String) -> [String] {
            let parts = ["bin", "lib", "share"].map { "\(source)/\($0)".shellWord }.joined(separator: " ")
            return [
                "mkdir -p \(target)", "cp -R \(parts) \(target)", "chmod -R a+rX \(target)",
                "ln -s \(plan.program) /usr/bin/sluice",
            ].map { sudo + $0 }
        }
        var commands = remote.count < nodes.count && access(plan.program, F_OK) != 0 ? copy(from: top) : []
        for host in remote {
            let stage = "sluice-program"
            let unpack = "rm -rf \(stage) && mkdir \(stage) && tar -xzf - -C \(stage)"
            let install = copy(from: stage).joined(separator: " && ")
            commands += [
                "tar -czf - -C \(top.shellWord) bin lib share | ssh \(host) \(unpack.shellWord)",
                run("{ [ -e \(plan.program) ] || { \(install); }; } && rm -r \(stage)", on: host),
            ]
        }
        let text = "Copy Sluice to \(target) on each server. The service sees no home or temporary folders."
        return commands.isEmpty ? nil : Step(id: "program", text: text, commands: commands)
    }

    private func carryEdits(to nodes: [SetupPlan.Node]) -> Step {
        let old = plan.nodes[0]
        let file = plan.hasService ? "/etc/sluice/sluice.yaml" : folder["\(old.label)/sluice.yaml"]
        let read = "cat \(file.shellWord)"
        let source = ThisMachine.has(old.host) ? read : "ssh \(old.host) \(read.shellWord)"
        return Step(
            id: "edits",
            text: """
                A new sluice.yaml has none of your edits. Copy them into it, above all those of authentication and authorization:
                without them, the new node may allow what the others deny. Changes and secrets from the dashboard and sluice ctl need no copy.
                Also copy the files that rules read as ${file:…}\(plan.hasService ? ", and the lines of /etc/sluice/sluice.env into the new folder's sluice.env" : "").
                This shows the differences from \(old.label). Names, addresses and the first users differ in any case.
                """,
            commands: nodes.map { "\(source) | diff - \(word("\($0.label)/sluice.yaml"))" })
    }

    private func reload(_ nodes: [SetupPlan.Node], _ text: String) -> Step {
        let commands = nodes.flatMap { node in
            plan.hasService ? install(node.label, on: node.host) : [sluice("ctl access reload", on: node)]
        }
        return Step(id: "reload", text: text + copyHint, commands: commands)
    }

    private func start(_ nodes: [SetupPlan.Node]) -> Step {
        let joining = plan.isCluster ? " Nodes join by themselves once the core nodes are up." : ""
        guard plan.hasService else {
            let text = plan.isCluster ? "Start each node in a terminal of its own." : "Start the node."
            return Step(id: "start", text: text + joining + copyHint, commands: nodes.map { sluice("start", on: $0) })
        }
        let text =
            plan.isCluster
            ? "Install and start the services.\(joining)"
            : "Install and start the service. For another machine, copy the folder \(folder[nodes[0].label]) there."
        let argument = program == plan.program ? "" : " " + program
        return Step(id: "start", text: text, commands: nodes.flatMap { install($0.label, on: $0.host, argument) })
    }

    private var startNginx: Step {
        let text = "Start nginx. It needs its stream module: apt install nginx libnginx-mod-stream"
        return Step(id: "nginx", text: text + copyHint, commands: plan.hasService ? installNginx : [nginxInPlace])
    }

    private func reloadNginx(_ text: String) -> Step {
        Step(
            id: "nginx", text: text + " Clients stay connected." + copyHint,
            commands: plan.hasService ? installNginx : [nginxInPlace + " -s reload"])
    }

    private var check: Step {
        let commands = (plan.isCluster ? ["ctl cluster status"] : []) + ["doctor"]
        let node = plan.nodes.first { ThisMachine.has($0.host) } ?? plan.nodes[0]
        return Step(
            id: "check", text: "Check the \(plan.isCluster ? "cluster" : "node").",
            commands: commands.map { sluice($0, on: node) })
    }

    private var dashboard: Step {
        let trust =
            plan.issuer == .privateAuthority
            ? "\nThe browser warns until you import \(folder[SetupFiles.clientAuthority]) as a certificate authority."
            : ""
        let trial =
            plan.hasService
            ? "\nIf Sluice has run on the server and has an administrator already, that login stays instead." : ""
        return Step(
            id: "dashboard", text: "Open \(plan.dashboardURL) and log in as admin.\(trust)\(trial)\nThe password:",
            commands: ["cat \(word(SetupFiles.password(of: "admin")))"])
    }

    private var connect: Step {
        let (device, application) = (NodeConfigurationText.device, NodeConfigurationText.application)
        let isPublic = plan.issuer == .publicAuthority
        let trust = isPublic ? "--tls-use-os-certs" : "--cafile \(word(SetupFiles.clientAuthority))"
        func command(_ program: String, _ rest: String) -> String {
            "XDG_CONFIG_HOME=\(word("private")) \(program) -h \(plan.names[0]) -p \(plan.ports.mqtts) \(trust) \(rest)"
        }
        return Step(
            id: "connect",
            text: """
                Publish as a device, and receive the message as the application (apt install mosquitto-clients).
                These commands read the passwords from \(folder["private"]). Give each real device a user of its own\(isPublic ? "" : ", and ca.pem").
                """,
            commands: [
                command("mosquitto_pub", "-u \(device) -t devices/\(device)/hello -m hello -q 1 -r"),
                command("mosquitto_sub", "-u \(application) -t 'devices/#' -v -C 1"),
            ])
    }

    private func rules(_ hasArchive: Bool) -> Step {
        let node = plan.nodes[0]
        let place = plan.hasService ? "/etc/sluice/" : folder["\(node.label)/"]
        var lines = [
            "Create rules in the dashboard, or as files in \(place)rules.",
            "Write their passwords as ${secret:NAME}\(plan.isCluster ? ", which works on all nodes" : ""). To store one: \(sluice("ctl secrets set NAME", on: node))",
        ]
        if plan.hasService { lines.append("${env:NAME} comes from each server's own /etc/sluice/sluice.env.") }
        lines.append(
            hasArchive
                ? "\(place)\(SetupFiles.archive)\(plan.isCluster ? " on \(node.label)" : "") records the devices' messages. To search them: \(sluice("archive query --since 1h", on: node))"
                : "No messages are recorded. To trace a lost one later, create an archive in the dashboard.")
        return Step(id: "secrets", text: lines.joined(separator: "\n"))
    }

    private func keep(until end: Int64) -> Step {
        let hasAuthority = plan.isCluster || plan.issuer == .privateAuthority
        let place = folder.path == SetupRequest.defaultFolder ? "" : " --dir \(folder.path.shellWord)"
        let files = plan.issuer == .privateAuthority ? "" : " --cert FILE --key FILE"
        var lines = [
            "Back up \(folder.path), and keep it secret: it has the passwords and \(hasAuthority ? "the CA's" : "the server's") key.",
            "The certificate expires on \(Self.day(end)). To renew it: sluice init renew\(place)\(files)",
        ]
        if plan.hasNginx, !plan.watchesNginxCertificate {
            lines.append("No node raises an alarm before then, since only nginx has it. Automate its renewal.")
        }
        if plan.isCluster { lines.append("To add a node: sluice init add\(place) --core HOST, or --replicant HOST") }
        return Step(id: "keep", text: lines.joined(separator: "\n"))
    }

    // MARK: Commands

    /// Without a service, nothing is installed: each part runs in its folder.
    private var copyHint: String {
        let isLocal = (plan.nodes.map(\.host) + plan.nginx).allSatisfy(ThisMachine.has)
        return plan.hasService || isLocal ? "" : "\nFor another machine, copy its folder there first, to the same path."
    }

    private func word(_ file: String) -> String { folder[file].shellWord }

    /// One nginx machine may have been given by several addresses. Installing twice does no harm.
    private var installNginx: [String] {
        plan.nginx.flatMap { install("nginx", on: $0) }.uniqued()
    }

    private var nginxInPlace: String { "nginx -p \((folder.absolutePath + "/nginx").shellWord) -c nginx.conf" }

    /// The copy holds secrets, so it is removed afterwards. If a failed run has left one, `scp` would put the new folder
    /// inside it, and the old files would be installed.
    private func install(_ name: String, on host: SetupHost, _ argument: String = "") -> [String] {
        guard !ThisMachine.has(host) else { return ["\(sudo)sh \(word("\(name)/install.sh"))\(argument)"] }
        let copy = "sluice-setup-\(name)"
        return [
            "ssh \(host) rm -rf \(copy) && scp -rp \(word(name)) \("\(host.bracketed):\(copy)".shellWord)",
            "ssh -t \(host) '\(sudo)sh \(copy)/install.sh\(argument) && rm -r \(copy)'",
        ]
    }

    private func sluice(_ arguments: String, on node: SetupPlan.Node) -> String {
        let command = "\(program.shellWord) \(arguments) --config "
        guard plan.hasService else { return command + word("\(node.label)/sluice.yaml") }
        return run(sudo + command + "/etc/sluice/sluice.yaml", on: node.host)
    }

    private func run(_ command: String, on host: SetupHost) -> String {
        ThisMachine.has(host) ? command : "ssh -t \(host) \(command.shellWord)"
    }
}
