import AccessBackends
import ConfigSchema
import NodeConfig
import Testing

struct ValueSpellingTests {
    private func load(_ text: String) -> BrokerConfiguration.Loaded {
        BrokerConfiguration.load(
            file: "c.yaml", environment: Environment { $0 == "c.yaml" ? Array(text.utf8) : nil }, catalogue: .full)
    }

    @Test func `quoted numbers and keywords in another case give the same configuration`() throws {
        let clean = load(
            """
            log: {level: info}
            mqtt: {max_inflight: 7, upgrade_qos: true, keepalive_multiplier: 1.5, max_awaiting_rel: infinity}
            authentication: [{mechanism: password_based, backend: http, url: "http://127.0.0.1:1/", method: post}]
            """)
        let typed = load(
            """
            log: {level: INFO}
            mqtt: {max_inflight: "7", upgrade_qos: "TRUE", keepalive_multiplier: '1.5', max_awaiting_rel: Infinity}
            authentication: [{mechanism: Password_Based, backend: HTTP, url: "http://127.0.0.1:1/", method: POST}]
            """)
        let expected = try #require(clean.configuration?.report.json(), "\(clean.problems.map(\.headline))")
        #expect(typed.configuration?.report.json() == expected, "\(typed.problems.map(\.headline))")
    }
}
