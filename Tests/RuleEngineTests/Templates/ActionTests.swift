import Buffers
import RuleEngine
import Testing

@Suite struct ActionTests {
    func text(_ bytes: Bytes?) -> String? { bytes.map { String(decoding: $0, as: UTF8.self) } }

    func message(
        _ arguments: RepublishArguments, row: String, event: RepublishEvent = RepublishEvent(),
        _ bench: Workbench = Workbench(), check: (RepublishedMessage?) -> Void
    ) throws {
        let action = RepublishAction(arguments, ruleID: "rule1")
        check(try action.message(row: try bench.json(row), event: event, context: TemplateContext(arena: bench.arena)))
    }

    @Test func `a rule does not republish its own message again [EMQX rule-sql: republish]`() throws {
        var event = RepublishEvent()
        event.republishedBy = "rule1"
        try message(RepublishArguments(topic: "out"), row: "{}", event: event) { #expect($0 == nil) }
        event.republishedBy = "rule2"
        try message(RepublishArguments(topic: "out"), row: "{}", event: event) { #expect($0 != nil) }
    }

    @Test func `the user properties of the event are copied with their duplicates`() throws {
        let bench = Workbench()
        var event = RepublishEvent()
        event.publishProperties = try bench.json(
            #"{"User-Property":{"k":"2"},"User-Property-Pairs":[{"key":"k","value":"1"},{"key":"k","value":"2"}]}"#)
        for spelling in ["${pub_props.'User-Property'}", "${.pub_props.'User-Property'}"] {
            var arguments = RepublishArguments(topic: "out")
            arguments.userProperties = spelling
            try message(arguments, row: "{}", event: event, bench) { message in
                #expect(message?.userProperties.map { [text($0.name), text($0.value)] } == [["k", "1"], ["k", "2"]])
            }
        }
        event.publishProperties = try bench.json(#"{"User-Property":{"k":"2","n":1}}"#)
        var arguments = RepublishArguments(topic: "out")
        arguments.userProperties = "${pub_props.'User-Property'}"
        try message(arguments, row: "{}", event: event, bench) { message in
            #expect(message?.userProperties.map { [text($0.name), text($0.value)] } == [["k", "2"], ["n", "1"]])
        }
    }

    @Test func `an empty payload template is the whole row, and the sender can be chosen`() throws {
        var arguments = RepublishArguments(topic: "out/${c}")
        arguments.payload = ""
        arguments.from = "dev-${c}"
        try message(arguments, row: #"{"c":1}"#) { message in
            #expect(text(message?.payload) == #"{"c":1}"#)
            #expect(text(message?.from) == "dev-1")
            #expect(text(message?.topic) == "out/1")
        }
    }

    @Test(arguments: [
        ("${q}", #"{"q":3}"#), ("${q}", #"{"q":"x"}"#), ("${q}", #"{"q":-1}"#), ("${q}", #"{"q":1.0}"#), ("high", "{}"),
    ])
    func `a quality of service that is none raises`(qos: String, row: String) throws {
        var arguments = RepublishArguments(topic: "out")
        arguments.qos = .template(qos)
        #expect(failure { try message(arguments, row: row) { _ in } }?.name == "bad_argument")
    }

    @Test(arguments: [("a/+", "wildcard"), ("#", "wildcard"), ("", "empty"), ("a\u{0}b", "NUL")])
    func `a rendered topic that is no topic name raises [MQTT-3.3.2-2]`(topic: String, cause: String) throws {
        let bench = Workbench()
        let row = try bench.arena.object([Member(key: try bench.bytes("t"), value: .string(try bench.bytes(topic)))])
        let action = RepublishAction(RepublishArguments(topic: "${t}"), ruleID: "r")
        let context = TemplateContext(arena: bench.arena)
        let error = failure { _ = try action.message(row: row, event: RepublishEvent(), context: context) }
        #expect(error?.name == "bad_argument")
        #expect(error?.explanation.contains(cause) == true)
    }

    @Test func `properties that are out of range or have no value are left out`() throws {
        var arguments = RepublishArguments(topic: "out")
        arguments.mqttProperties = [
            ("Message-Expiry-Interval", "4294967296"), ("Payload-Format-Indicator", "2"), ("Content-Type", "${ct}"),
            ("Subscription-Identifier", "1"), ("Response-Topic", "${missing}"),
        ]
        try message(arguments, row: #"{"ct":"text/plain"}"#) { message in
            #expect(message?.messageExpiryInterval == nil)
            #expect(message?.payloadFormatIndicator == nil)
            #expect(text(message?.contentType) == "text/plain")
            #expect(message?.responseTopic == nil)
        }
    }

    @Test func `what the check needs of an action is there`() {
        let action = RepublishAction(RepublishArguments(topic: "out/${a}"), ruleID: "r")
        #expect(action.placeholders.map(\.path) == [["a"], ["payload"]])
    }

    @Test func `our own policy tries again what may pass, and waits where credentials fail`() {
        var policy = HTTPRetryPolicy()
        let expected: [(Int, HTTPOutcome)] = [
            (200, .success), (299, .success), (301, .unrecoverable), (400, .unrecoverable), (401, .unauthorized),
            (403, .unauthorized), (404, .unrecoverable),
            (408, .recoverable), (425, .recoverable), (429, .recoverable), (500, .recoverable), (502, .recoverable),
            (503, .recoverable), (504, .recoverable),
        ]
        for (status, outcome) in expected { #expect(policy.outcome(ofStatus: status) == outcome, "\(status)") }
        policy.onUnauthorized = .fail
        policy.success = HTTPStatusSet([200...299, 404...404])
        #expect(policy.outcome(ofStatus: 401) == .unrecoverable)
        #expect(policy.outcome(ofStatus: 404) == .success)
        policy.onUnauthorized = .retry
        #expect(policy.outcome(ofStatus: 403) == .recoverable)
    }

    @Test(
        arguments: [
            ("2xx", 200...299), ("429", 429...429), ("6xx", nil), ("0xx", nil), ("42", nil), ("+42", nil), ("abc", nil),
            ("", nil), ("600", nil),
        ] as [(String, ClosedRange<Int>?)])
    func `statuses are written one by one or by hundreds`(text: String, expected: ClosedRange<Int>?) {
        #expect(HTTPStatusSet.range(text) == expected)
    }
}
