import AccessBackends
import ConfigSchema
import NodeConfig
import Testing

@Suite struct `The configuration as people may see it` {
    private func report(_ text: String, _ variables: [String: String] = [:]) throws -> ConfigReport {
        let files = ["sluice.yaml": text, "/run/secret": "secret"]
        let environment = Environment(variables: variables) { files[$0].map { Array($0.utf8) } }
        let loaded = BrokerConfiguration.load(file: "sluice.yaml", environment: environment, catalogue: .full)
        return try #require(loaded.configuration, "\(loaded.problems)").report
    }

    private func line(_ report: ConfigReport, _ key: String) throws -> String {
        let last = try #require(report.yaml(key)?.split(separator: "\n").last)
        return last.split(separator: " ", omittingEmptySubsequences: true).joined(separator: " ")
    }

    @Test func `each value tells where it comes from`() throws {
        let report = try report(
            "mqtt:\n  max_inflight: 7\n", ["SLUICE_MQTT__MAX_QOS_ALLOWED": "1"])
        #expect(try line(report, "mqtt.max_inflight") == "max_inflight: 7 # sluice.yaml:2")
        #expect(try line(report, "mqtt.max_qos_allowed") == "max_qos_allowed: 1 # SLUICE_MQTT__MAX_QOS_ALLOWED")
        #expect(try line(report, "mqtt.idle_timeout") == "idle_timeout: 10s # default")
        #expect(try line(report, "listeners.tcp.default.bind") == "bind: \"127.0.0.1:1883\" # default")
        #expect(report.json("mqtt.max_inflight") == "7")
        #expect(report.yaml("mqtt.no_such_key") == nil)
    }

    @Test func `nothing is shown that may be a secret`() throws {
        let report = try report(
            """
            node: {cookie: "${env:COOKIE}"}
            authentication:
              - mechanism: password_based
                backend: http
                url: "http://me:canary-2@localhost/${env:SECRET}"
                headers: {x-api-key: "${env:KEY}", accept: text/plain}
                body: {password: "${password}", key: "${env:SECRET}"}
            """, ["SECRET": "canary-3", "COOKIE": "canary-1", "KEY": "canary-4"])
        let shown = try #require(report.yaml()) + #require(report.json())
        #expect(!shown.contains("canary"), "\(shown)")
        #expect(shown.contains("text/plain") && shown.contains("${password}") && shown.contains("${env:SECRET}"))
    }

    @Test(arguments: [
        ("http://me:pa${env:S}ss@host/${env:S}", "http://me:******@host/${env:S}"),
        ("http://${env:S}:pass@host/", "http://${env:S}:******@host/"),
        ("http://me:${file:/run/secret}x@host/", "http://me:******@host/"),
        ("http://me:${env:S}@host/", "http://me:${env:S}@host/"),
        ("http://host:80/a:b@c", "http://host:80/a:b@c"),
    ])
    func `a password in a URL is hidden, the name of its variable is not`(url: String, expected: String) throws {
        let report = try report(
            "authentication: [{mechanism: password_based, backend: http, url: \"\(url)\"}]\n", ["S": "value"])
        let shown = try #require(report.yaml())
        #expect(shown.contains("url: \"\(expected)\""), "\(shown)")
    }

    @Test func `a password written out in a URL is refused without being shown`() {
        let text = "authentication: [{mechanism: password_based, backend: http, url: \"http://me:canary@host/a\"}]\n"
        let loaded = BrokerConfiguration.load(
            file: "sluice.yaml",
            environment: Environment(variables: [:]) { $0 == "sluice.yaml" ? Array(text.utf8) : nil }, catalogue: .full)
        #expect(loaded.configuration == nil)
        #expect(loaded.problems.map(\.code) == [.literalSecret])
        #expect(!ProblemRenderer().render(loaded.problems).contains("canary"))
    }

    @Test func `what is shown is a configuration again`() throws {
        let text = try #require(
            report("retainer: {enable: false}\nrewrite: [{source_topic: a/#, re: \"^a: (.*)$\", dest_topic: b/$1}]\n")
                .yaml())
        let again = try report(text)
        #expect(
            again.json()
                == (try report(
                    "retainer: {enable: false}\nrewrite: [{source_topic: a/#, re: \"^a: (.*)$\", dest_topic: b/$1}]\n"
                ).json()))
    }
}
