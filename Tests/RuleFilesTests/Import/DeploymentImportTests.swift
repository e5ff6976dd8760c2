import ConfigSchema
import EMQXImport
import Testing

struct `Import of Compose and variable files` {
    private static let windowsDockerfile = """
        ARG V=4.4\r
        FROM emqx/emqx:${V}\r
        # login\r
        RUN apt-get update && apt-get install -y curl\r
        ENV EMQX_AUTHENTICATION__1__MECHANISM="jwt" \\\r
          EMQX_AUTHENTICATION__1__SECRET=key\r\n
        """

    private static let readable: [(String, Deployment)] = [
        (
            "extends",
            Deployment(
                service: "extends: {file: shared/common.yml, service: guarded}",
                beside: [
                    "shared/common.yml": "services: {guarded: {extends: root}, root: {env_file: a.env}}",
                    "shared/a.env": "EMQX_AUTHENTICATION__1__MECHANISM=jwt\nEMQX_AUTHENTICATION__1__SECRET=key",
                ])
        ),
        (
            "ENV",
            Deployment(
                files: ["compose.yml": "services: {mqtt: {build: {context: emqx, args: {V: 5.8.6}}}}"],
                beside: ["emqx/Dockerfile": windowsDockerfile])
        ),
        (
            "COPY",
            Deployment(
                service: "build: .",
                beside: [
                    "Dockerfile": "FROM emqx:5.8.6\nCOPY --chown=emqx conf/ /opt/emqx/etc",
                    "conf/emqx.conf": "authentication = [{mechanism = jwt, secret = key}]",
                ])
        ),
        ("usual command", Deployment(service: "command: /opt/emqx/bin/emqx foreground, environment: \(jwtVariables)")),
        (
            "mirror",
            Deployment(service: "environment: \(jwtVariables)", image: "mirror.example/emqx/emqx-enterprise:5.8.6")
        ),
        (
            "empty data folder",
            Deployment(
                service: "volumes: ['./data:/opt/emqx/data'], environment: \(jwtVariables)",
                beside: ["data/configs/vm.args": ""])
        ),
    ]

    @Test(arguments: readable)
    func `parts that can be read are imported`(label: String, deployment: Deployment) throws {
        let result = try deployment.imported()
        #expect(result.passesStrict && result.config.contains("mechanism: jwt") && result.noMatch == "allow")
    }

    @Test func `a service that runs by default is preferred`() throws {
        let text = "services: {dev: {image: emqx, profiles: [dev]}, live: {image: emqx, environment: \(jwtVariables)}}"
        #expect(try Deployment(files: ["compose.yml": text]).imported().config.contains("mechanism: jwt"))
    }

    @Test func `named files count beside a Compose file`() throws {
        let result = try Deployment(
            service: "ports: [1883]", files: ["emqx.env": "EMQX_MQTT__MAX_INFLIGHT=9", "prod.env.hocon": builtInUsers]
        ).imported()
        #expect(result.passesStrict)
        #expect(result.config.contains("max_inflight: 9") && result.config.contains("password_based"))
    }

    private static let variableFiles: [[UInt8]] = [
        Array("EMQX_MQTT__MAX_INFLIGHT=9".utf8),
        Array("EMQX_MQTT__MAX_INFLIGHT: 9".utf8),
        Array("N=1\rEMQX_MQTT__MAX_INFLIGHT=9\r".utf8),
        Array("\u{FEFF}EMQX_MQTT__MAX_INFLIGHT=\"9\"\r\n".utf8),
        Array("INFLIGHT_WINDOW=9\n\n  # comment\nEMQX_MQTT__MAX_INFLIGHT = ${INFLIGHT_WINDOW}  \n".utf8),
        Array("\u{FEFF}EMQX_MQTT='{max_inflight = 9}'\r\n".utf16).withUnsafeBytes { [UInt8]($0) },
    ]

    @Test(arguments: variableFiles)
    func `a variable file overrides the configuration`(bytes: [UInt8]) throws {
        var deployment = Deployment(files: ["emqx.conf": "mqtt.max_inflight = 1"])
        deployment.add(".env", bytes)
        #expect(try deployment.imported().config.contains("max_inflight: 9"))
    }

    private static let wrongServices: [(Deployment, String)] = [
        (Deployment(service: "ports: [1883]", image: "emqx/emqx:4.4.19"), "older than EMQX 5"),
        (Deployment(service: "volumes: ['~/missing.conf:/opt/emqx/etc/acl.conf']"), "is mounted at"),
        (Deployment(service: "environment: {EMQX_AUTHENTICATION: '[{secret = Secret9'}"), "not valid HOCON"),
        (Deployment(service: "environment: {EMQX_DASHBOARD__DEFAULT_PASSWORD: pa$Secret9}"), "not set"),
    ]

    @Test(arguments: wrongServices)
    func `a wrong service stops the import and shows no secret`(deployment: Deployment, message: String) throws {
        let problem = try deployment.problem()
        #expect(problem.message.contains(message) && !problem.headline.contains("Secret9"))
    }
}

struct `Import of the node's name` {
    /// The files, the name, and whether it is a guess.
    private static let names: [(Deployment, String, Bool)] = [
        (Deployment(files: ["emqx.conf": builtInUsers]), "emqx@127.0.0.1", false),
        (Deployment(files: ["emqx.conf": #"node.name = "hub@10.0.0.1""#]), "hub@10.0.0.1", false),
        (Deployment(files: ["emqx.conf": "node.name = hub"]), "hub@127.0.0.1", true),
        (Deployment(service: "hostname: mq.example, environment: {EMQX_NODE_NAME: hub}"), "hub@mq", false),
        (Deployment(service: "environment: {EMQX_NAME: hub, EMQX_HOST: mq.example}"), "hub@mq.example", false),
        (Deployment(service: "networks: {a: {ipv4_address: 10.0.0.9}}"), "emqx@10.0.0.9", false),
        (Deployment(service: "environment: {EMQX_NAME: hub}"), "hub@127.0.0.1", true),
    ]

    @Test(arguments: names)
    func `the name is EMQX's, or the report says that it may differ`(
        deployment: Deployment, name: String, isGuess: Bool
    ) throws {
        let result = try deployment.imported()
        #expect(result.settings?.at("node", "name")?.text == name)
        #expect(result.report.text.contains("$SYS topics") == isGuess)
    }
}

struct `Import of listeners` {
    @Test(arguments: [(builtInUsers, false, "0.0.0.0"), ("", false, "127.0.0.1"), ("", true, "0.0.0.0")])
    func `default listeners open only with authentication or the flag`(text: String, flag: Bool, host: String) throws {
        let deployment = Deployment(files: ["emqx.conf": "mqtt.max_inflight = 8\n\(text)"])
        let result = try deployment.imported(allowsAnonymous: flag)
        #expect(result.binds == ["\(host):1883", "\(host):8083", "\(host):18083"])
        #expect(result.passesStrict && result.config.contains("allow_anonymous") == flag)
        #expect(result.report.notices.isEmpty == (host != "127.0.0.1"))
    }

    @Test func `a default listener with an option stays on loopback`() throws {
        let text = "listeners.tcp.default.max_connections = 9, listeners.ws.default.bind = 8083"
        let result = try Deployment(files: ["emqx.conf": text]).imported()
        #expect(result.binds.starts(with: ["127.0.0.1:1883", "0.0.0.0:8083"]))
        let addresses: [Substring?] = result.report.notices.map { $0.firstMatch(of: /: (.{12})/)?.1 }
        #expect(addresses == ["127.0.0.1:18", "0.0.0.0:8083"])
    }

    @Test(arguments: [
        "tcp.default.proxy_protocol_timeout = 8", "tcp.default {proxy_protocol = true, proxy_protocol_timeout = 8}",
        "ssl.default.bind = 8883",
        #"ssl.a.ssl_options {certfile = "etc/certs/cert.pem", keyfile = "/opt/emqx/etc/certs/key.pem"}"#,
    ])
    func `a setting that loses nothing passes --strict`(text: String) throws {
        #expect(try Deployment(files: ["emqx.conf": "\(builtInUsers)listeners.\(text)"]).imported().passesStrict)
    }

    @Test func `a certificate in an unread mount is not the example`() throws {
        let service = "volumes: ['certs:/opt/emqx/etc/certs']"
        let result = try Deployment(service: service, files: ["emqx.conf": "listeners.ssl.default.bind = 8883"])
            .imported()
        #expect(result.leftOut.contains("listeners.ssl.default"))
    }

    @Test func `an unsupported name from certificates disables only listeners that can see one`() throws {
        let text = "mqtt.peer_cert_as_username = pem, listeners.tcp.proxied {bind = 1884, proxy_protocol = true}"
        let result = try Deployment(files: ["emqx.conf": builtInUsers + text]).imported()
        #expect(result.leftOut == ["mqtt.peer_cert_as_username", "listeners.tcp.proxied"])
    }

    private static let ports: [(String, String)] = [
        ("ports: ['1883:1883']", "127.0.0.1"),
        ("ports: ['127.0.0.1:11883:11883']", "127.0.0.1"),
        ("ports: [{target: 11883, host_ip: 127.0.0.1}]", "127.0.0.1"),
        ("ports: !override ['${UNSET}:11880-11890/tcp']", "0.0.0.0"),
        ("ports: ['192.0.2.5:11883:11883']", "192.0.2.5"),
        ("network_mode: host", "0.0.0.0"),
    ]

    @Test(arguments: ports)
    func `an anonymous listener opens only if Compose publishes it`(service: String, host: String) throws {
        let text = builtInUsers + "listeners.tcp.inner {bind = 11883, enable_authn = false}"
        let result = try Deployment(service: service, files: ["emqx.conf": text]).imported()
        #expect(result.binds.contains("\(host):11883"))
        let hasNotice = result.report.notices.contains { $0.contains("does not publish") }
        #expect(hasNotice == service.hasPrefix("ports"))
    }
}
