import NodeConfig

/// A node's `sluice.yaml`.
struct NodeConfigurationText {
    /// The first MQTT users.
    static let device = "device-1"
    static let application = "app"
    /// The listeners' `public_certfile` behind nginx.
    static let publicCertificate = "tls/public.pem"

    let plan: SetupPlan
    let node: SetupPlan.Node
    /// Whether the node may create the cluster, and so brings its first users and access rules.
    let hasFirstUsers: Bool
    /// Has the sections after `node` and `cluster`.
    let imported: ImportedFolder?

    /// The first line, by which `install.sh` knows a file that it has installed.
    var mark: String { "\(BrokerConfiguration.setupMark) for \(node.name), setup \(plan.tag)." }

    var text: String {
        let own =
            imported.map { [$0.sections(hasSeeds: hasFirstUsers)] }
            ?? [plan.hasNginx ? proxiedListeners : publicListeners, dashboard, access, rest]
        let sections = [
            """
            \(mark)
            # Paths are relative to this file. A change needs a restart. All keys: sluice config reference
            """, nodeSection, plan.isCluster ? cluster : nil,
        ]
        return (sections.compactMap { $0 } + own).joined(separator: "\n\n") + "\n"
    }

    private var nodeSection: String {
        let membership = """

              # Core nodes store and replicate the data. Replicants store none, but also serve clients and run rules.
              role: \(node.role.rawValue)
              # The secret that all nodes share.
              cookie: "${file:secrets/cookie}"
            """
        return """
            node:
              # The name must never change.
              name: "\(node.name)"
              data_dir: \(plan.dataDirectory(of: node))\(plan.isCluster ? membership : "")
            """
    }

    private var cluster: String {
        """
        cluster:
          listen: \(own(plan.ports.link))
          # A new node joins the cluster of these core nodes. If there is none yet, it waits until all of them are up.
          discovery_strategy: static
        \(Self.seeds(plan))
          # A node that cannot serve refuses connections, so that clients go to another.
          close_listeners: true
          # Links are encrypted. The other end needs the cookie, and a certificate of this CA.
          tls: {cacertfile: tls/ca.pem, certfile: tls/node.pem, keyfile: tls/node.key}
        """
    }

    /// The lines that change with the core nodes.
    static func seeds(_ plan: SetupPlan) -> String {
        """
          static:
            seeds:
        \(plan.cores.map { "      - \"\($0.name.prefix { $0 != "@" })@\($0.host.with(port: plan.ports.link))\"" }.joined(separator: "\n"))
          expected_cores: \(plan.cores.count)
        """
    }

    private var proxiedListeners: String {
        """
        # Only nginx may connect. It uses TLS, and names each client's address in a PROXY header.
        # If its address changes, change all three lists of proxy_trusted_addresses.
        # The public_ keys say what clients see at nginx, for the dashboard and the certificate's alarm.
        listeners:
          ssl:
            default:
              bind: \(own(plan.ports.nodeMQTT))
              ssl_options: \(identity)
              proxy_protocol: on
              proxy_trusted_addresses: \(proxies)
              \(publicURLs("mqtts", "mqtt"))
              public_certfile: \(Self.publicCertificate)
          wss:
            default:
              bind: \(own(plan.ports.nodeWebSocket))
              ssl_options: \(identity)
              proxy_protocol: on
              proxy_trusted_addresses: \(proxies)
              \(publicURLs("wss"))
              public_certfile: \(Self.publicCertificate)
        """
    }

    private var publicListeners: String {
        let local = publicHost.flatMap { $0.isLoopback ? $0 : nil } ?? SetupHost.loopback[0]
        let plain =
            plan.allowsPlainMQTT
            ? "# MQTT without TLS: passwords and messages cross the network unencrypted."
            : "# MQTT without TLS, for this machine only. To admit devices that have no TLS, write: bind: \(plan.ports.mqtt)"
        return """
            listeners:
              # MQTT over TLS. A replaced certificate is used within seconds.
              ssl:
                default:
                  bind: \(Self.bind(publicHost, plan.ports.mqtts))
                  \(publicURLs("mqtts"))
                  ssl_options: \(identity)
              # MQTT over WebSocket with TLS, at the path /mqtt.
              wss:
                default:
                  bind: \(Self.bind(publicHost, plan.ports.wss))
                  \(publicURLs("wss"))
                  ssl_options: \(identity)
              \(plain)
              tcp:
                default:
                  bind: \(Self.bind(plan.allowsPlainMQTT ? publicHost : local, plan.ports.mqtt))\(plan.allowsPlainMQTT ? "\n      " + publicURLs("mqtt") : "")
            """
    }

    private var dashboard: String {
        let bind = plan.hasNginx ? own(plan.ports.nodeDashboard) : Self.bind(publicHost, plan.ports.dashboard)
        let proxied = """

              # Login limits and the audit log use the address that nginx names.
              proxy_trusted_addresses: \(proxies)
            """
        let administrator = """

              # Creates the user "admin" while there is no administrator. Change its password in the dashboard.
              default_password: "${file:secrets/admin.password}"
            """
        return """
            # The dashboard and the REST API, over HTTPS only.
            dashboard:
              listeners:
                https:
                  bind: \(bind)
                  ssl_options: \(identity)\(plan.hasNginx ? proxied : "")\(hasFirstUsers ? administrator : "")
            """
    }

    private var access: String {
        let seed = """

            # The first users, "\(Self.device)" and "\(Self.application)", and their access rules. Only a new data directory reads these files\(plan.isCluster ? ",\n# and a node that joins a cluster takes the cluster's instead" : "").
            seed: {users: secrets/users.json, acl: secrets/acl.json}
            """
        let ownRules = """

                - type: file
                  rules:
                    # The application reads from and writes to all devices.
                    - {permission: allow, who: {username: \(Self.application)}, topics: ["devices/#"]}
                    # A device has only its own topics. Do not use ${clientid} here: clients choose it freely.
                    - {permission: allow, topics: ["devices/${username}/#"]}
            """
        let perNode = """
            # The next two sections apply to THIS NODE ONLY. Change access in the dashboard or with `sluice ctl acl` instead: that
            # reaches all nodes, also later ones. Repeat an edit here on each node, and in its folder of the setup.


            """
        return """
            \(plan.isCluster ? perNode : "")# Every client must log in. Add a user for each device in the dashboard, or with: sluice ctl users add NAME -
            authentication:
              - {mechanism: password_based, backend: built_in_database}\(hasFirstUsers ? seed : "")

            # The first rule that matches decides. Without one, the request is denied.
            authorization:
              no_match: deny
              sources:
                # The rules of the dashboard and of `sluice ctl acl`\(plan.isCluster ? ", which all nodes share" : "").
                - type: built_in_database\(plan.seedsAccessRules == true ? "" : ownRules)
            """
    }

    /// For `seed.acl`. A device is known by its user name, since clients choose their ids freely.
    static let accessRules = """
        {"acl": [
          {"for": "username", "name": "\(application)", "rules": [{"permission": "allow", "action": "all", "topic": "devices/#"}]},
          {"for": "all", "rules": [{"permission": "allow", "action": "all", "topic": "devices/${username}/#"}]}
        ]}

        """

    /// The rule file of `--archive`.
    static let archive = """
        # Records the devices' messages and all clients' connections, for sluice archive query and sluice trace.
        version: 2

        archive:
          devices:
            trigger: "devices/#"
            retention: {max_age: 7d, max_bytes: 5GB}

        """

    private var rest: String {
        """
        # Create rules in the dashboard, or save rule files in this folder. A change is applied within a second\(plan.isCluster ? ", on all nodes" : "").
        rules:
          paths: [rules]
        """
    }

    private var identity: String {
        let name = plan.hasNginx ? "node" : "server"
        return "{certfile: tls/\(name).pem, keyfile: tls/\(name).key}"
    }

    /// For each of the setup's names, and those of the schemes that it offers.
    private func publicURLs(_ schemes: String...) -> String {
        let urls = schemes.flatMap { scheme in plan.names.compactMap { plan.urls(at: $0)[scheme] } }
        return "public_urls: [" + urls.map { "\"\($0)\"" }.joined(separator: ", ") + "]"
    }

    private var proxies: String { "[" + plan.proxies(of: node).map { "\"\($0)\"" }.joined(separator: ", ") + "]" }

    /// Nodes on loopback share a machine, so each keeps to its address.
    private var publicHost: SetupHost? { plan.isCluster && node.host.isLoopback ? node.host : plan.bind }

    /// A name may stand for other addresses on the node than elsewhere, so such a node listens on all.
    private func own(_ port: Int) -> String { Self.bind(node.host.address == nil ? nil : node.host, port) }

    private static func bind(_ host: SetupHost?, _ port: Int) -> String {
        host.map { "\"\($0.with(port: port))\"" } ?? "\(port)"
    }
}
