import AccessBackends
import ConfigSchema
import NodeConfig
import Testing

/// What is set for all nodes lies over the file and under the variables.
@Suite struct SharedSettingsTests {
    private func load(
        _ yaml: String, _ shared: SharedSettings?, variables: [String: String] = [:], directory: [String: String] = [:]
    ) -> BrokerConfiguration.Loaded {
        let environment = Environment(variables: variables) { path in
            path == "sluice.yaml" ? Array(yaml.utf8) : directory[path].map { Array($0.utf8) }
        }
        return BrokerConfiguration.load(file: "sluice.yaml", environment: environment, shared: shared, catalogue: .full)
    }

    @Test func `a setting wins over the file and loses to a variable`() throws {
        let shared = SharedSettings(["mqtt.max_inflight": "7", "mqtt.max_qos_allowed": "1"])
        let loaded = load(
            "mqtt: {max_inflight: 5, max_topic_levels: 9}\n", shared, variables: ["SLUICE_MQTT__MAX_QOS_ALLOWED": "0"])
        let mqtt = try #require(loaded.configuration).mqtt
        #expect((mqtt.maxInflight, mqtt.maxTopicLevels, mqtt.maxQoS) == (7, 9, 0))
        #expect(loaded.configuration?.shared == shared)
    }

    @Test func `a running node adopts live keys and no others`() throws {
        let started = try #require(load("mqtt: {max_mqueue_len: 5}\n", SharedSettings()).configuration)
        let shared = SharedSettings([
            "mqtt.max_inflight": "7", "mqtt.keepalive_backoff": "2", "retainer.max_payload_size": "9",
            "mqtt.shared_subscription_strategy": "random", "log.level": "debug",
        ])
        let active = started.adoptingLiveKeys(of: try #require(load("{}\n", shared).configuration))
        #expect(active.mqtt.maxInflight == 7 && active.report.json("mqtt.max_inflight") == "7")
        #expect(active.mqtt.keepAliveMultiplier == 4 && active.mqtt.retainedPayloadLimit == 9)
        #expect(active.mqtt.queueLimits.messages == .max)
        #expect(active.mqtt.sharedStrategy == .roundRobin)
        #expect(active.log.level == .warning)
    }

    @Test func `only keys that reach the shards are live`() {
        let roots = Set(BrokerConfiguration.liveKeys.map { $0.prefix { $0 != "." } })
        #expect(roots == ["mqtt", "retainer", "topic_metrics", "flapping_detect"])
    }

    @Test func `a node starts with what its data directory has`() throws {
        let shared = SharedSettings(["mqtt.max_inflight": "7"])
        let loaded = load("node: {data_dir: /d}\n", nil, directory: ["/d/settings.yaml": shared.yaml])
        #expect(try #require(loaded.configuration).mqtt.maxInflight == 7)
        #expect(
            load("node: {data_dir: /d}\n", SharedSettings(), directory: ["/d/settings.yaml": shared.yaml])
                .configuration?.mqtt.maxInflight == 128)
    }

    @Test func `the file is read as it was written`() throws {
        let shared = SharedSettings([
            "listeners.tcp.my-one.bind": "\"127.0.0.1:2883\"", "listeners.tcp.my-one.max_connections": "10",
            "listeners.ssl": "{}", "mqtt.max_inflight": "7", "mqtt.response_information": "\"a: \\\"b\\\" # 中\"",
            "rewrite": "[{\"action\":\"all\",\"source_topic\":\"a/#\"}]", "log.level": "\"debug\"",
        ])
        let parsed = YAMLParser.parse(SourceFile(name: "settings.yaml", text: shared.yaml))
        #expect(parsed.problems.isEmpty && parsed.documents.count == 1, "\(shared.yaml)")
        #expect(SharedSettings(parsed.documents[0]) == shared)
    }

    @Test(arguments: [
        ("64", "64"), ("debug", "\"debug\""), ("[::1]:1883", "\"[::1]:1883\""), ("a #b", "\"a #b\""), ("'7'", "\"7\""),
        ("[1, 2]", "[1,2]"), ("", "null"),
    ])
    func `a value is YAML, or text as it stands`(_ text: String, _ json: String) {
        #expect(SharedSettings.parsed(text, for: "a.b").values == ["a.b": json])
    }

    @Test func `a mapping sets each of its keys`() {
        #expect(SharedSettings.parsed("{b: 1, c: {d: x}}", for: "a").values == ["a.b": "1", "a.c.d": "\"x\""])
        #expect(SharedSettings(["a.b": "1", "a.c.d": "2", "ab": "3"]).keys(under: "a") == ["a.b", "a.c.d"])
        #expect(["node", "node.name", "cluster.seeds"].allSatisfy(SharedSettings.isOfOneNode))
        #expect(!SharedSettings.isOfOneNode("nodes"))
    }

    private func read(_ text: String) throws -> SharedSettings {
        let parsed = YAMLParser.parse(SourceFile(name: "all.yaml", text: text))
        return SharedSettings(try #require(parsed.documents.first, "\(parsed.problems)"))
    }

    @Test func `a file may have dotted names, and the last one of two wins`() throws {
        #expect(
            try read("mqtt: {max_inflight: 5, max_topic_levels: 9}\nmqtt.max_inflight: 7\n").values
                == ["mqtt.max_inflight": "7", "mqtt.max_topic_levels": "9"])
        #expect(
            try read("listeners.tcp: {default.x: {bind: 1}}\n").values == [
                "listeners.tcp": "{\"default.x\":{\"bind\":1}}"
            ])
        #expect(try read("{}").values.isEmpty)
    }

    @Test func `what is wrong behind a dotted name is told with its place`() throws {
        let parsed = YAMLParser.parse(SourceFile(name: "all.yaml", text: "mqtt.max_inflight: 7\nmqtt.nonsense: 3\n"))
        let problems = BrokerConfiguration.problems(in: try #require(parsed.documents.first), catalogue: .full)
        #expect(problems.map(\.line) == [2] && problems[0].message.contains("\"nonsense\" in mqtt"), "\(problems)")
    }

    @Test func `what is shown can be read again`() throws {
        let shared = SharedSettings([
            "listeners.tcp.a b.max_connections": "10", "mqtt.max_inflight": "7",
            "authentication": "[{\"url\":\"http://u:canary@h/\",\"enable\":true}]",
        ])
        #expect(!shared.lines.contains("canary"))
        let again = try read(shared.lines)
        #expect(again.values.keys.sorted() == shared.values.keys.sorted())
        for (key, value) in again.values { #expect(shared.restored(value, for: key) == shared.values[key]) }
        #expect(shared.restored("[{\"enable\":true,\"url\":\"http://u:******@h/\"}]", for: "authentication") != nil)
        #expect(shared.restored("[{\"url\":\"http://u:******@other/\"}]", for: "authentication") == nil)
    }
}
