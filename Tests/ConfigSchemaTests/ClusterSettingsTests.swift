import AccessBackends
import ConfigSchema
import NodeConfig
import Testing

@Suite("Cluster settings") struct ClusterSettingsTests {
    /// - Parameter files: names of others that are there.
    private func load(
        _ text: String, _ variables: [String: String] = [:], files: Set<String> = []
    ) -> BrokerConfiguration.Loaded {
        BrokerConfiguration.load(
            file: "c.yaml",
            environment: Environment(
                variables: variables,
                readFile: { $0 == "c.yaml" ? Array(text.utf8) : files.contains($0) ? [0x2D] : nil }), catalogue: .full)
    }

    @Test func `A node that says nothing of a cluster waits for a join by hand`() throws {
        let cluster = try #require(load("node: {name: n3@10.0.0.1}").configuration).cluster
        #expect(cluster.discovery == .manual)
        #expect(!cluster.isConfigured)
        #expect(cluster.bind(nodeName: "n3@10.0.0.1").description == "10.0.0.1:5373")
        #expect(cluster.address(nodeName: "n3@10.0.0.1") == "10.0.0.1:5373")
        #expect(cluster.bind(nodeName: "node@a.example.org").description == everywhere(5370))
    }

    @Test func `EMQX's keys are understood`() throws {
        let loaded = load(
            """
            node: {name: n1@10.0.0.1, role: replicant, cookie: "${env:COOKIE}"}
            cluster:
              name: plant
              discovery_strategy: static
              listen: 10.0.0.1:7000
              autoclean: disabled
              static: {seeds: ["n2@10.0.0.2", "n3@10.0.0.3:7001"]}
            rules: {source: cluster, require_valid: false}
            """, ["COOKIE": "0123456789abcdef0123456789abcdef"])
        #expect(loaded.problems.isEmpty)
        let configuration = try #require(loaded.configuration)
        #expect(configuration.node.role == .replicant)
        #expect(configuration.cluster.name == "plant")
        #expect(configuration.cluster.discovery == .fromList)
        #expect(configuration.cluster.seeds == ["n2@10.0.0.2", "n3@10.0.0.3:7001"])
        #expect(configuration.cluster.bind(nodeName: "n1@10.0.0.1").port == 7000)
        #expect(configuration.rules.source == .cluster)
        #expect(!configuration.rules.requiresValid)
    }

    @Test func `The variables of EMQX's examples make a cluster`() throws {
        let loaded = load(
            "",
            [
                "EMQX_NODE_NAME": "emqx@node1.example.org", "EMQX_NODE_COOKIE": "0123456789abcdef0123456789abcdef",
                "EMQX_CLUSTER__DISCOVERY_STRATEGY": "static",
                "EMQX_CLUSTER__STATIC__SEEDS": "emqx@node1.example.org, emqx@node2.example.org:7001",
            ])
        #expect(loaded.problems.isEmpty)
        let configuration = try #require(loaded.configuration)
        #expect(configuration.node.name == "emqx@node1.example.org")
        #expect(configuration.node.cookie?.revealed == "0123456789abcdef0123456789abcdef")
        #expect(configuration.cluster.seeds == ["emqx@node1.example.org", "emqx@node2.example.org:7001"])
    }

    @Test func `Links take an authority, a certificate and a key together`() throws {
        let loaded = load(
            "cluster: {tls: {cacertfile: ca.pem, certfile: n1.pem, keyfile: n1.key}}",
            files: ["ca.pem", "n1.pem", "n1.key"])
        let tls = try #require(loaded.configuration?.cluster.tls)
        #expect([tls.authorityFile, tls.certificateFile, tls.keyFile] == ["ca.pem", "n1.pem", "n1.key"])
        #expect(
            load("cluster: {tls: {cacertfile: ca.pem}}", files: ["ca.pem"]).problems.map(\.code) == [
                .missingKey, .missingKey,
            ])
        #expect(
            load(
                "cluster: {tls: {cacertfile: ca.pem, certfile: n1.pem, keyfile: n1.key}}", files: ["ca.pem", "n1.pem"]
            )
            .problems.map(\.code) == [.unreadableFile])
    }

    @Test func `Variables set what a container needs`() throws {
        let loaded = load(
            "{}",
            [
                "SLUICE_NODE__NAME": "n2@h", "SLUICE_CLUSTER__DISCOVERY_STRATEGY": "dns",
                "SLUICE_CLUSTER__DNS__NAME": "brokers", "SLUICE_CLUSTER__DNS__RECORD_TYPE": "srv",
                "SLUICE_CLUSTER__STATIC__SEEDS": "['a@h', 'b@h']",
            ])
        let cluster = try #require(loaded.configuration).cluster
        #expect(cluster.discovery == .dns)
        #expect(cluster.dnsName == "brokers")
        #expect(cluster.recordType == .srv)
        #expect(cluster.seeds == ["a@h", "b@h"])
    }

    @Test func `A name server of one's own has a port, or 53`() throws {
        func server(_ text: String) throws -> String? {
            try #require(load("cluster: {dns: {server: '\(text)'}}").configuration).cluster.dnsServer?.description
        }
        #expect(try server("127.0.0.1:8600") == "127.0.0.1:8600")
        #expect(try server("10.0.0.2") == "10.0.0.2:53")
    }

    @Test(arguments: [
        "cluster: {discovery_strategy: etcd}", "cluster: {etcd: {server: x}}", "cluster: {listen: nowhere}",
        "node: {role: leader}", "rules: {source: nowhere}", "cluster: {dns: {server: ns.example.org}}",
        "cluster: {dns: {server: '[::1]:53'}}", "cluster: {autoclean: soon}",
        "node: {name: n1@\(String(repeating: "h", count: 254))}",
    ])
    func `What is wrong is said`(_ text: String) { #expect(load(text).configuration == nil) }
}
