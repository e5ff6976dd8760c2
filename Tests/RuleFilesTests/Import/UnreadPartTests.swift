import EMQXImport
import Testing

private let openPort = "ports: ['1883:1883'], environment: {EMQX_LISTENERS__TCP__DEFAULT__BIND: 1883}"

struct `Import of parts that cannot be read` {
    /// A label, the files, and the end of the unknown object's name.
    private static let parts: [(String, Deployment, String)] = [
        ("data volume", Deployment(service: "\(openPort), \(dataVolume)"), "volumes"),
        ("anonymous volume", Deployment(service: "\(openPort), volumes: [/opt/emqx/data]"), "volumes"),
        (
            "data folder",
            Deployment(service: "\(openPort), volumes: ['./data:/opt/emqx/data']", beside: ["data/.gitkeep": ""]),
            "volumes"
        ),
        (
            "other data_dir",
            Deployment(
                service: "\(openPort), volumes: ['store:/srv']", files: ["emqx.conf": #"node.data_dir = "/srv/emqx""#]),
            "volumes"
        ),
        ("etc volume", Deployment(service: "\(openPort), volumes: ['etc:/opt/emqx/etc']"), "volumes, etc"),
        ("etc folder", Deployment(service: "\(openPort), volumes: ['./missing:/opt/emqx/etc']"), "volumes, etc"),
        (
            "external config",
            Deployment(service: "\(openPort), configs: [{source: c, target: /opt/emqx/etc/emqx.conf}]"), "etc"
        ),
        ("extends", Deployment(service: "\(openPort), extends: {file: missing.yml, service: a}"), "extends"),
        ("extends itself", Deployment(service: "\(openPort), extends: broker"), "extends"),
        ("no Dockerfile", Deployment(service: "\(openPort), build: ."), "build"),
        (
            "RUN",
            Deployment(
                service: "\(openPort), build: .", beside: ["Dockerfile": "FROM emqx:5.8.6\nRUN cat a >> etc/emqx.conf"]),
            "build"
        ),
        (
            "COPY",
            Deployment(service: "\(openPort), build: .", beside: ["Dockerfile": "FROM emqx:5.8.6\nCOPY missing etc/"]),
            "build"
        ),
        (
            "CMD",
            Deployment(
                service: "\(openPort), build: .", beside: ["Dockerfile": "FROM emqx:5.8.6\nCMD [\"/start.sh\"]"]),
            "build"
        ),
        ("own image", Deployment(service: openPort, image: "plant/emqx:5.8.6"), "image"),
        ("entrypoint", Deployment(service: "\(openPort), entrypoint: /start.sh"), "entrypoint"),
        ("command", Deployment(service: "\(openPort), command: [sh, -c, 'setup && emqx foreground']"), "command"),
        (
            "optional env_file", Deployment(service: "\(openPort), env_file: [{path: a.env, required: false}]"),
            "env_file"
        ),
        ("passed variable", Deployment(service: "environment: [EMQX_AUTHENTICATION]"), "EMQX_AUTHENTICATION"),
        (
            "script of another service",
            Deployment(
                files: ["compose.yml": "services: {broker: {image: emqx}, setup: {volumes: ['./init.sh:/init.sh']}}"],
                beside: ["init.sh": "curl -d @login.json $EMQX/api/v5/authentication"]), "services.setup"
        ),
        (
            "script in a folder",
            Deployment(
                files: [
                    "compose.yml":
                        "services: {broker: {image: emqx}, setup: {command: sh /s/init.sh, volumes: ['./s:/s']}}"
                ], beside: ["s/init.sh": "curl $EMQX/api/v5/authentication"]), "services.setup"
        ),
        (
            "missing script of an included service",
            Deployment(
                files: ["compose.yml": "{include: [more.yml], services: {broker: {image: emqx}}}"],
                beside: [
                    "more.yml":
                        "services: {setup: {command: [sh, /s/init.sh], volumes: ['./s:/s'], depends_on: [broker]}}"
                ]), "services.setup"
        ),
        (
            "mounted entrypoint", Deployment(service: "\(openPort), volumes: ['./a.sh:/usr/bin/docker-entrypoint.sh']"),
            "start script"
        ),
        (
            "copied entrypoint",
            Deployment(
                service: "\(openPort), build: .",
                beside: ["Dockerfile": "FROM emqx:5.8.6\nCOPY root/ /", "root/usr/bin/docker-entrypoint.sh": ""]),
            "start script"
        ),
        ("Windows path", Deployment(service: "\(openPort), volumes: ['D:/emqx/data:/opt/emqx/data']"), "volumes"),
        ("own tag", Deployment(service: openPort, image: "emqx:with-login"), "image"),
        (
            "other override", Deployment(service: openPort, beside: ["docker-compose.override.yaml": "services: {}"]),
            "override.yaml"
        ),
        (
            "data_dir",
            Deployment(files: ["emqx.conf": "node.data_dir = state"], beside: ["state/configs/cluster.hocon": ""]),
            "cluster.hocon"
        ),
        (
            "include",
            Deployment(files: ["compose.yml": "{include: [missing.yml], services: {broker: {image: emqx}}}"]), "include"
        ),
        (
            "COMPOSE_FILE", Deployment(service: openPort, beside: [".env": "COMPOSE_FILE=compose.yml:prod.yml"]),
            "prod.yml"
        ),
        (
            ".dockerignore",
            Deployment(
                service: "\(openPort), build: .",
                beside: ["Dockerfile": "FROM emqx:5.8.6\nCOPY . etc", ".dockerignore": "*.conf"]), "build"
        ),
        (
            "volume of 5.0",
            Deployment(
                service: dataVolume, image: "emqx:5.0.20",
                files: ["emqx.conf": "\(builtInUsers)authorization {no_match = allow, sources = []}"]), "volumes"
        ),
        (
            "override", Deployment(service: openPort, beside: ["compose.override.yml": "services: {}"]),
            "compose.override.yml"
        ),
        (
            "cluster.hocon",
            Deployment(files: ["emqx.conf": "listeners.tcp.default.bind = 1883"], beside: ["cluster.hocon": ""]),
            "cluster.hocon"
        ),
        (
            "emqx.conf",
            Deployment(files: ["data/configs/cluster.hocon": "mqtt.max_inflight = 8"], beside: ["etc/emqx.conf": ""]),
            "emqx.conf"
        ),
    ]

    @Test(arguments: parts)
    func `an unread part is unknown and opens nothing`(label: String, deployment: Deployment, name: String) throws {
        let result = try deployment.imported()
        try #require(result.unknown.count == 1)
        let unknown = result.unknown[0]
        #expect(unknown.hasSuffix(name) && result.leftOut.contains(unknown) && !result.passesStrict)
        #expect(result.report.notices.first?.contains(unknown) == true)
        #expect(result.noMatch == "deny" && !result.config.contains("allow_anonymous"))
    }

    private static let overrides: [(String, String, Bool)] = [
        ("emqx.conf", "authorization {no_match = allow, sources = []}", true),
        ("emqx.conf", "authorization.sources = []", false),
        ("emqx.conf", "authorization.no_match = allow", false),
        ("base.hocon", "authorization {no_match = allow, sources = []}", false),
    ]

    @Test(arguments: overrides)
    func `a data volume cannot change the settings that override it`(name: String, text: String, isKnown: Bool) throws {
        let result = try Deployment(service: dataVolume, files: [name: builtInUsers + text]).imported()
        #expect(result.unknown == ["services.broker.volumes"], "it may restrict a listener")
        #expect(result.config.contains("no_match: allow") == isKnown)
    }

    @Test func `variables for single keys do not decide a stored authenticator`() throws {
        let result = try Deployment(service: "\(dataVolume), environment: \(jwtVariables)").imported()
        #expect(result.leftOut.contains("authentication.1"))
    }

    @Test func `a readable data folder may have a newer password`() throws {
        let result = try Deployment(
            service: "volumes: ['./data:/opt/emqx/data'], environment: {EMQX_DASHBOARD__DEFAULT_PASSWORD: first-day-1}",
            beside: ["data/configs/cluster.hocon": builtInUsers, "data/mnesia/schema.DAT": ""]
        ).imported()
        #expect(result.unknown == ["dashboard.default_password"] && !result.config.contains("${file:"))
    }

    @Test(arguments: [(dataVolume, ""), ("ports: [1883]", "dashboard.default_mfa.mechanism = totp")])
    func `a default password that may not be enough is withheld`(service: String, text: String) throws {
        let settings = "authorization {no_match = deny, sources = []}, dashboard.default_password = first-day-1\n"
        let result = try Deployment(service: service, files: ["emqx.conf": builtInUsers + settings + text]).imported()
        #expect(!result.leftOut.isEmpty)
        #expect(result.config.contains("x-pinned: default_password") && !result.config.contains("${file:"))
    }

    @Test func `a plugin may control access`() throws {
        let text = #"listeners.tcp.default.bind = 1883, plugins.states = [{name_vsn = "login-1.0", enable = true}]"#
        let result = try Deployment(files: ["emqx.conf": text]).imported()
        #expect(!result.config.contains("allow_anonymous"))
    }
}
