import AccessBackends
import ConfigSchema
import NodeConfig
import Testing

struct AccessSettingsTests {
    private func load(_ yaml: String, _ variables: [String: String] = [:]) -> BrokerConfiguration.Loaded {
        let environment = Environment(variables: variables) { path in
            path == "sluice.yaml" ? Array(yaml.utf8) : path == "/secret" ? Array("from-file\n".utf8) : nil
        }
        return BrokerConfiguration.load(file: "sluice.yaml", environment: environment, catalogue: .full)
    }

    private let open = "listeners: {tcp: {a: {bind: 1883}}}\n"
    private let authenticated = "authentication: [{mechanism: password_based, backend: built_in_database}]\n"

    @Test func `a listener for other machines needs authentication or a word that it is meant`() {
        let refused = load(open)
        #expect(refused.configuration == nil)
        #expect(
            refused.problems.map(\.headline) == [
                "sluice.yaml:1:29: error SEC003: tcp:a listens on \(everywhere(1883)) and does not authenticate its clients: "
                    + "there is no authenticator; to require a login, add \"authentication: [{mechanism: password_based}]\" "
                    + "and create users with sluice ctl users add, or let sluice init write a secured configuration; "
                    + "to accept every client, write \"allow_anonymous: true\""
            ])
        #expect(load(open + "allow_anonymous: true\n").configuration != nil)
        #expect(load("listeners: {tcp: {a: {bind: 1883, allow_anonymous: true}}}\n").configuration != nil)
        #expect(load(open + authenticated).configuration != nil)
        #expect(
            load("listeners: {tcp: {a: {bind: \"127.0.0.1:1883\"}, b: {bind: \"[::1]:1884\"}}}\n").configuration != nil)
        // Nobody is asked there either.
        #expect(load("listeners: {tcp: {a: {bind: 1883, enable_authn: false}}}\n" + authenticated).configuration == nil)
        #expect(
            load(open + "authentication: [{mechanism: password_based, enable: false}]\n").configuration == nil)
        #expect(
            load("allow_anonymous: true\nlisteners: {tcp: {a: {bind: 1883, allow_anonymous: false}}}\n").configuration
                == nil)
    }

    @Test func `secrets come by reference and print as stars`() throws {
        let loaded = load(
            "authentication: [{mechanism: jwt, secret: \"${env:KEY}\"}, {mechanism: jwt, secret: \"${file:/secret}\"}]\n",
            ["KEY": "canary-51c9"])
        let settings = try #require(loaded.configuration).access
        #expect(settings.authenticators.map { $0.shown["secret"] } == ["******", "******"])
        #expect(!"\(settings)".contains("canary-51c9"))
    }

    @Test(arguments: [
        "url: \"http://a/?x=1&token=canary-51c9\"", "url: \"http://u:canary-51c9@a/\"",
        "url: \"http://a/\", headers: {x-key: canary-51c9}",
        "url: \"http://a/\", body: {password: canary-51c9}",
    ])
    func `a service's secret does not stand in the file`(_ fields: String) {
        let loaded = load("authentication: [{mechanism: password_based, backend: http, \(fields)}]\n")
        #expect(loaded.problems.map(\.code) == [.literalSecret])
        #expect(!ProblemRenderer().render(loaded.problems).contains("canary-51c9"))
    }

    @Test func `the address of a key set has no password in the file`() {
        let loaded = load(
            "authentication: [{mechanism: jwt, use_jwks: true, endpoint: \"https://u:canary-51c9@a/\"}]\n")
        #expect(loaded.problems.map(\.code) == [.literalSecret])
    }

    @Test func `no secret is taken from the file itself`() throws {
        let literal = load("node: {cookie: canary-51c9}\n")
        #expect(literal.configuration == nil)
        #expect(literal.problems.map(\.code) == [.literalSecret])
        #expect(!ProblemRenderer().render(literal.problems).contains("canary-51c9"))
        #expect(load("node: {cookie: \"${env:COOKIE}\"}\n", ["COOKIE": "canary-51c9"]).problems.isEmpty)
        #expect(load("", ["SLUICE_NODE__COOKIE": "canary-51c9"]).problems.isEmpty)
    }

    @Test func `a secret in the file is an error beside others, too`() {
        let problems = load("node: {cookie: canary-51c9}\nmqtt: {max_packet_size: many}\n").problems
        #expect(problems.first { $0.code == .literalSecret }?.severity == .error, "\(problems)")
        #expect(problems.count == 2)
    }

    @Test(arguments: [
        "authentication: [{mechanism: jwt}]", "authentication: [{mechanism: jwt, use_jwks: true}]",
        "authentication: [{mechanism: jwt, algorithm: public-key}]", "authentication: [{backend: http}]",
        "authentication: [{mechanism: password_based, backend: http}]",
        "authentication: [{mechanism: password_based, backend: file}]",
        "authentication: [{mechanism: password_based, pasword_hash_algorithm: {}}]",
        "authentication: [{mechanism: client_certificate, backend: http}]",
        "authorization: {sources: [{type: file}]}", "authorization: {sources: [{type: file, path: a, rules: []}]}",
        "authorization: {sources: [{type: redis}]}", "authorization: {no_match: maybe}",
        "authentication: [{mechanism: password_based, password_hash_algorithm: {name: scrypt, rounds: 1000}}]",
    ])
    func `half a configuration is an error`(yaml: String) {
        #expect(load(yaml + "\n").configuration == nil)
    }
}
