import AccessBackends
import ConfigSchema
import NodeConfig
import Testing

struct EMQXCompatibilityTests {
    private func load(_ yaml: String = "", _ variables: [String: String] = [:]) -> BrokerConfiguration.Loaded {
        let environment = Environment(variables: variables) { $0 == "a.yaml" ? Array(yaml.utf8) : nil }
        return BrokerConfiguration.load(file: "a.yaml", environment: environment, catalogue: .full)
    }

    @Test func `a variable may set a whole root`() throws {
        let list = #"[{"mechanism":"password_based","backend":"built_in_database"}]"#
        let loaded = load("", ["EMQX_AUTHENTICATION": list, "EMQX_AUTHENTICATION__2__MECHANISM": "client_certificate"])
        #expect(loaded.problems.isEmpty)
        #expect(loaded.configuration?.access.authenticators.count == 2)
    }

    @Test func `a mapping below a root replaces the file's`() throws {
        let file = "listeners: {tcp: {a: {bind: '127.0.0.1:1'}}, ws: {b: {bind: '127.0.0.1:2'}}}"
        #expect(try #require(load(file, ["EMQX_LISTENERS__TCP": "{}"]).configuration).listeners.count == 1)
    }

    @Test func `a mapping for a root is merged into the file's`() throws {
        let file = "authorization: {sources: [{type: built_in_database}]}"
        let configuration = try #require(
            load(file, ["EMQX_AUTHORIZATION": "{no_match: allow, cache: {}}"]).configuration)
        #expect(configuration.access.authorization.noMatch == .allow)
        #expect(configuration.access.authorization.sources.count == 1)
    }

    @Test(arguments: [
        ("EMQX_AUTHENTICATION", "[{mechanism = jwt, secret = \"canary}]"),
        ("EMQX_AUTHENTICATION", "[{mechanism: jwt, secret: canary, on_missing_jwt: deny}]"),
        ("EMQX_AUTHENTICATION", "[{mechanism: jwt, secret: canary"), ("EMQX_AUTHORIZATION", "{no_match:maybe}"),
        ("EMQX_AUTHORIZATION", ""), ("SLUICE_AUTHORIZATION", " "), ("EMQX_AUTHORIZATION__NOMATCH", "deny"),
        ("EMQX_AUTHENTICATION__1__BACKEND", "ldap"), ("EMQX_AUTHENTICATION_1_MECHANISM", "jwt"),
        ("EMQX_AUTH__USER__1__PASSWORD", "canary"), ("EMQX_ACL_NOMATCH", "deny"),
        ("EMQX_LOADED_PLUGINS", "emqx_recon,emqx_auth_http"), ("EMQX_PSK_AUTHENTICATION__ENABLE", "true"),
        ("EMQX_LISTENERS__TCP__DEFAULT__ACCESS_RULES", "[\"deny all\"]"),
        ("EMQX_LISTENERS__TCP__DEFAULT__AUTHENTICATION__1__SECRET", "canary"),
        ("EMQX_LISTENERS__TCP__DEFAULT__MOUNTPOINT", "tenant/#"), ("EMQX_MQTT__CLIENTID_OVERRIDE", "username"),
        ("EMQX_LISTENERS__TCP__DEFAULT", "{enable_authn = sometimes}"),
        ("EMQX_LISTENERS", "{tcp: {default: {access_rules: [deny all]}}}"),
        ("EMQX_ZONES__A__MQTT__PEER_CERT_AS_USERNAME", "cn"), ("EMQX_EXHOOK__SERVERS", "[]"),
    ])
    func `a variable about access that cannot be obeyed is an error that shows no secret`(name: String, value: String) {
        let loaded = load("listeners: {tcp: {default: {bind: \"127.0.0.1:1\"}}}\nauthorization: {}", [name: value])
        #expect(loaded.configuration == nil)
        #expect(loaded.problems.contains { $0.severity == .error && $0.file == name })
        #expect(!ProblemRenderer().render(loaded.problems).contains("canary"))
    }

    @Test func `a variable's value may be HOCON`() throws {
        let variables = [
            "EMQX_AUTHENTICATION": "[{mechanism = jwt, secret = \"a #b\", verify_claims.sub = \"${username}\"}]",
            "EMQX_AUTHORIZATION": "{no_match:allow\n cache {max_size = 9}}",
            "EMQX_LISTENERS__TCP__A": "{bind = \"127.0.0.1:1\" max_conn_rate = 200}",
        ]
        let configuration = try #require(load("", variables).configuration)
        #expect(configuration.access.authenticators.first?.shown["verify_claims"] == ["sub": "${username}"])
        #expect(
            configuration.access.authorization.noMatch == .allow && configuration.access.authorization.cacheSize == 9)
        #expect(configuration.listeners.first?.connectionRate == TokenRate(burst: 200, perMillisecond: 0.2))
    }

    @Test func `a variable that makes authorization deny everything gets a warning`() {
        #expect(
            load("", ["EMQX_AUTHORIZATION__SOURCES": "[]"]).problems.contains {
                $0.message.contains("no_match is deny")
            })
        #expect(load("", ["EMQX_AUTHORIZATION": "{sources = [], no_match = deny}"]).problems.isEmpty)
    }

    @Test func `every other variable that is ignored gets a warning of its own`() throws {
        let variables = [
            "EMQX_DASHBOARD__DEFAULT_PASSWORD": "canary", "EMQX_HOST": "h",
            "EMQX_NODE": "emqx@h", "EMQX_MQTT": "", "EMQX_LOG": "{level = debug",
            "EMQX_RETAINER": "{enable: false, a: 1}",
            "EMQX_LISTENERS__TCP__NOAUTH__ZONE": "a", "EMQX_LISTENERS__SSL__DEFAULT__SSL_OPTIONS__CIPHERS": "a",
            "EMQX_LISTENERS__QUIC__DEFAULT__ENABLE_AUTHN": "true", "EMQX_": "a", "EMQX_AUTHENTICATION": "",
        ]
        let loaded = load("mqtt: {max_inflight: 7}", variables)
        #expect(loaded.problems.map(\.file).sorted() == variables.keys.sorted())
        #expect(loaded.problems.allSatisfy { $0.severity == .warning })
        #expect(!ProblemRenderer().render(loaded.problems).contains("canary"))
        let configuration = try #require(loaded.configuration)
        #expect(configuration.mqtt.maxInflight == 7 && !configuration.mqtt.retainerEnabled)
    }

    @Test func `variables of Kubernetes and variables that the file refers to are not settings`() {
        let variables = ["EMQX_SERVICE_HOST": "10.0.0.1", "EMQX_PORT": "tcp://10.0.0.1:1883", "EMQX_ACL_KEY": "key"]
        #expect(load("authentication: [{mechanism: jwt, secret: \"${env:EMQX_ACL_KEY}\"}]", variables).problems.isEmpty)
    }

    @Test func `EMQX_NODE_NAME wins over EMQX_NODE__NAME`() {
        #expect(load("", ["EMQX_NODE_NAME": "a@h", "EMQX_NODE__NAME": "b@h"]).configuration?.node.name == "a@h")
    }

    @Test(
        arguments: [
            ("keepalive_backoff: 0.75", 1.5), ("keepalive_backoff: 2", 4), ("keepalive_multiplier: 2", 2),
            ("keepalive_backoff: 1, keepalive_multiplier: 2", 2), ("keepalive_backoff: 0.4", nil),
            ("keepalive_backoff: 1, keepalive_multiplier: 3", nil),
        ] as [(String, Double?)])
    func `keepalive_backoff is half the multiplier`(keys: String, multiplier: Double?) {
        let configuration = load("mqtt: {\(keys)}").configuration
        #expect(configuration?.mqtt.keepAliveMultiplier == multiplier)
        #expect(configuration?.report.json("mqtt.keepalive_multiplier").flatMap { Double($0) } == multiplier)
    }

    @Test func `a JWKS authenticator is read as EMQX writes it, with its interval in seconds`() throws {
        let keys = "endpoint: \"https://a/\", refresh_interval: 120, pool_size: 8, headers: {Accept: application/json}"
        let loaded = load("authentication: [{mechanism: jwt, use_jwks: true, \(keys), ssl: {enable: true, depth: 10}}]")
        let settings = try #require(loaded.configuration?.access.authenticators.first)
        #expect(settings.id == "jwt" && settings.shown["refresh_interval"] == 120)
    }

    @Test(arguments: [
        ("{}", false, "http"), ("{enable: false, cacertfile: c.pem}", false, "http"), ("{enable: true}", true, "https"),
        ("{cacertfile: c.pem}", true, "https"), ("{verify: verify_peer}", true, "https"),
        ("{versions: [tlsv1.3, tlsv1.2]}", true, "https"),
        ("{verify: verify_none}", true, "http"), ("{enable: null, certfile: c.pem}", true, "https"),
    ])
    func `any key of a client's ssl turns TLS on`(ssl: String, isEnabled: Bool, scheme: String) throws {
        let node = try #require(YAMLParser.parse(SourceFile(name: "ssl", text: ssl)).documents.first)
        var context = ReadContext()
        let values = KeySection.fields("ssl") { ClientTLSSettings($0) }.read(node, &context)
        let settings = ClientTLSSettings(KeySection(values))
        #expect(settings.isEnabled == isEnabled)
        #expect(settings.securing("http://a/") == "\(scheme)://a/")
        #expect(values.flatMap { ConfigReport($0).json("enable") } == "\(isEnabled)")
    }

    @Test(arguments: ["versions: [tlsv1.3]", "ciphers: [TLS_AES_256_GCM_SHA384]", "depth: 1"])
    func `a TLS restriction that would not be applied is an error`(key: String) {
        let entry = "{mechanism: password_based, backend: http, url: \"https://a/\", ssl: {\(key)}}"
        #expect(load("authentication: [\(entry)]").configuration == nil)
    }
}
